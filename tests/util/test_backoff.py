"""A wait doubles with each failure, up to its limit."""

from math import inf

from smeg.util.backoff import Backoff, Backoffs, exponential_wait


def test_the_wait_doubles_up_to_its_limit_and_starts_again_after_a_quiet_time():
    backoff = Backoff(first=1, longest=5, reset_after=10)
    assert [backoff.failed(now) for now in (0, 1, 2, 3, 14)] == [1, 2, 4, 5, 1]
    assert backoff.next_wait == 2


def test_no_number_of_failures_overflows_the_wait():
    assert exponential_wait(0.1, 30, 10**6, factor=4) == 30


def test_each_key_has_its_own_wait():
    backoffs = Backoffs[str](first=1, longest=5)
    for key in "aaab":
        backoffs.extend(key, now=100)
    assert [backoffs.until(key) for key in "abc"] == [104, 101, -inf]
    backoffs.reset("a")
    backoffs.extend("a", now=200)
    assert backoffs.until("a") == 201
