"""A repeated request gets the outcome of the first, and has no effect of its own."""

import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from fastapi import Request

from smeg.api.idempotency import KEEP_SECONDS, MAX_OUTCOMES, Outcomes, fingerprint


def request(key="k", token="t", method="POST", path="/a", **arguments):
    headers = [(b"idempotency-key", key.encode()), (b"authorization", token.encode())]
    return fingerprint(Request({"type": "http", "method": method, "path": path, "headers": headers}), arguments)


@pytest.mark.parametrize("other", [{"key": "l"}, {"token": "u"}, {"method": "PUT"}, {"path": "/b"}, {"lasts": 1}])
def test_only_the_same_request_is_a_repetition(other):
    outcomes, act = Outcomes(), count().__next__
    assert [outcomes.once(each, act) for each in (request(), request(**other), request())] == [0, 1, 0]


@pytest.mark.parametrize("fields", [{"key": ""}, {"method": "GET"}])
def test_reads_and_requests_without_a_key_are_never_repetitions(fields):
    outcomes, act = Outcomes(), count().__next__
    assert [outcomes.once(request(**fields), act) for _ in range(2)] == [0, 1]


def test_a_repetition_waits_for_the_first_request():
    outcomes, started, may_end = Outcomes(), threading.Event(), threading.Event()

    def slow():
        started.set()
        return may_end.wait(10)

    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(outcomes.once, b"a", slow)
        assert started.wait(10)
        second = pool.submit(outcomes.once, b"a", lambda: "again")
        may_end.set()
    assert first.result() is second.result() is True


def test_outcomes_are_limited_in_age_and_number():
    now = 0
    outcomes = Outcomes(lambda: now)
    outcomes.once(b"a", lambda: 1)
    now = KEEP_SECONDS
    assert outcomes.once(b"a", lambda: 2) == 2
    for number in range(MAX_OUTCOMES):
        outcomes.once(bytes(number), lambda: None)
    assert outcomes.once(b"a", lambda: 3) == 3
