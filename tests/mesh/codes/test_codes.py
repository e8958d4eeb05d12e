"""Short codes: typing errors are understood or corrected, and a stranger gets three guesses at 65,536 passwords."""

from random import Random

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from smeg.client.codes.code_exchange import MESSAGE_BYTES, Inviter, Joiner, read_opening
from smeg.client.codes.code_words import FIRST, SECOND
from smeg.client.codes.short_codes import (
    ATTEMPTS,
    DEFAULT_PORT,
    MAX_CODES,
    MAX_NUMBER,
    ActiveCodes,
    Code,
    easiest_endpoint,
    is_code,
    parse_code,
)
from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.errors import LocalError, RemoteError
from smeg.util.schedule import Schedule
from tests.helpers.builders import QUICK

endpoints = st.builds(
    Endpoint,
    st.sampled_from(["203.0.113.7", "2001:db8::1", "gate.example", "one"]),
    st.sampled_from([DEFAULT_PORT, 1, 65535]),
)
codes = st.builds(
    Code,
    st.integers(1, 64),
    st.builds("{}-{}".format, st.sampled_from(FIRST), st.sampled_from(SECOND)),
    endpoints,
)


def test_there_are_as_many_words_as_the_documentation_says() -> None:
    assert len(set(FIRST)) == len(set(SECOND)) == 256
    assert not set(FIRST) & set(SECOND)


@QUICK
@given(codes)
def test_a_code_is_read_as_it_is_written(code: Code) -> None:
    assert is_code(str(code))
    assert parse_code(str(code)) == code


@pytest.mark.parametrize(
    "typed",
    [
        "7 amber fox @ 203.0.113.7",
        " 7-Amber-Fox@203.0.113.7\n",
        "7--amber fox@203.0.113.7:51820",
        "\u201c7\u2013amber\u2013fox@203.0.113.7\u201d",
        "7\u2011amber\u2011fox@203.0.113.7.",
        "`7-amber-fox@203.0.113.7`\u200b",
    ],
)
def test_a_code_survives_keyboards_and_chat_programs(typed: str) -> None:
    assert is_code(typed)
    assert parse_code(typed) == Code(7, "amber-fox", Endpoint("203.0.113.7", DEFAULT_PORT))


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("7-ambre-fox@192.0.2.1", "did you mean amber?"),
        ("7-amber-amber@192.0.2.1", "'amber'"),
        ("7-amber@192.0.2.1", "not a code"),
        ("7-amber-fox@", "not a code"),
        ("7-amber-fox", "lacks the address"),
        ("7-amber-fox@192.0.2.300", "neither an address nor a host"),
    ],
)
def test_a_typing_error_is_reported_before_any_connection(typed: str, message: str) -> None:
    assert is_code(typed)
    with pytest.raises(LocalError) as caught:
        parse_code(typed)
    assert caught.value.problem.code == "code-unreadable"
    assert message in caught.value.problem.message


def test_a_file_is_no_code() -> None:
    assert not any(map(is_code, ["home.token", "-", "/root/7-amber-fox", "me@example", "token@host"]))


def next_expiry(active: ActiveCodes, now: float) -> float | None:
    schedule = Schedule(now)
    active.remove_expired(schedule)
    return schedule.deadline


def test_a_code_is_void_after_its_time_and_after_three_attempts() -> None:
    active = ActiveCodes(Random(1).randbytes, lambda: 0.0)
    (first, _), (second, _) = active.add(b"one", 10.0), active.add(b"two", 20.0)
    assert next_expiry(active, 0.0) == 10.0
    assert [active.attempt(first, 9.0) is not None for _ in range(ATTEMPTS + 1)] == [True] * ATTEMPTS + [False]
    assert active.attempt(second, 19.0) is not None
    assert active.attempt(second, 20.0) is None
    assert next_expiry(active, 20.0) is None
    assert active.attempt(first, 9.0) is None


@QUICK
@given(st.lists(st.tuples(st.booleans(), st.integers(1, 60)), max_size=120), st.integers(0, 2**33))
def test_an_old_code_never_names_a_newer_one(made: list[tuple[bool, int]], wall: int) -> None:
    """This holds even if every code is used up at once, and another process serves the next one."""
    numbers: list[tuple[int, int]] = []
    clock = lambda: wall  # noqa: E731
    active = ActiveCodes(Random(1).randbytes, clock)
    for restart, pause in made:
        if restart:
            active = ActiveCodes(Random(1).randbytes, clock)
        number, _ = active.add(b"token", 0.0)
        assert 0 < number <= MAX_NUMBER
        assert number not in [old for old, at in numbers if wall - at < MAX_NUMBER - MAX_CODES]
        numbers.append((number, wall))
        active.remove_expired(Schedule(0.0))
        wall += pause


def test_there_can_be_many_valid_codes_but_not_without_end() -> None:
    active = ActiveCodes(Random(1).randbytes, lambda: 0.0)
    assert len({active.add(b"token", 10.0)[0] for _ in range(MAX_CODES)}) == MAX_CODES
    with pytest.raises(LocalError, match="already 64 valid codes"):
        active.add(b"token", 10.0)


def test_a_code_becomes_its_token_and_other_words_become_nothing() -> None:
    joiner = Joiner(7, "amber-fox")
    number, message = read_opening(joiner.opening)
    inviter = Inviter(number, "amber-fox", message)
    assert inviter.check_proof(joiner.prove(inviter.answer))
    box = inviter.encrypt(b"the token")
    assert b"token" not in box
    assert joiner.decrypt(box) == b"the token"
    assert inviter.check_receipt(joiner.receipt())
    for number, words in ((7, "amber-owl"), (8, "amber-fox")):
        stranger = Joiner(number, words)
        inviter = Inviter(7, "amber-fox", read_opening(stranger.opening)[1])
        assert not inviter.check_proof(stranger.prove(inviter.answer))
        with pytest.raises(RemoteError, match="not from the machine that created this code"):
            stranger.decrypt(inviter.encrypt(b"the token"))


@QUICK
@given(st.binary(max_size=60).filter(lambda noise: len(noise) != MESSAGE_BYTES))
@example(b"AP\x17i")
def test_a_malformed_exchange_message_is_refused(noise: bytes) -> None:
    with pytest.raises(RemoteError):
        Inviter(7, "amber-fox", noise)
    with pytest.raises(RemoteError):
        read_opening(noise)


def test_the_address_that_is_easiest_to_type_is_chosen() -> None:
    given = ["[2001:db8::1]:51820", "192.0.2.1:51820", "gate.example:51820"]
    for count, chosen in ((3, given[2]), (2, given[1]), (1, given[0])):
        assert easiest_endpoint([parse_endpoint(each) for each in given[:count]]) == parse_endpoint(chosen)
    assert easiest_endpoint([]) is None
