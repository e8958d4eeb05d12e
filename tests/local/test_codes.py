"""Short codes: typing errors are understood or corrected, and a stranger gets three guesses at 65,536 passwords."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.errors import LocalError, RemoteError
from smeg.local.code_exchange import MESSAGE_BYTES, Inviter, Joiner, read_opening
from smeg.local.code_words import FIRST, SECOND
from smeg.local.codes import (
    ATTEMPTS,
    DEFAULT_PORT,
    MOST,
    NUMBERS,
    ActiveCodes,
    Code,
    easiest_endpoint,
    is_code,
    parse_code,
)
from tests.builders import QUICK

places = st.builds(
    Endpoint,
    st.sampled_from(["203.0.113.7", "2001:db8::1", "gate.example", "one"]),
    st.sampled_from([DEFAULT_PORT, 1, 65535]),
)
codes = st.builds(
    Code,
    st.integers(1, 64),
    st.builds("{}-{}".format, st.sampled_from(FIRST), st.sampled_from(SECOND)),
    places,
)


def test_there_are_as_many_words_as_the_documentation_says() -> None:
    assert len(set(FIRST)) == len(set(SECOND)) == 256
    assert not set(FIRST) & set(SECOND)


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
    ("typed", "said"),
    [
        ("7-ambre-fox@192.0.2.1", "did you mean amber?"),
        ("7-amber-amber@192.0.2.1", "'amber'"),
        ("7-amber@192.0.2.1", "not a code"),
        ("7-amber-fox@", "not a code"),
        ("7-amber-fox", "lacks the address"),
        ("7-amber-fox@192.0.2.300", "neither an address nor a host"),
    ],
)
def test_a_slip_is_named_before_anybody_is_asked(typed: str, said: str) -> None:
    assert is_code(typed)
    with pytest.raises(LocalError) as caught:
        parse_code(typed)
    assert caught.value.problem.code == "code-unreadable"
    assert said in caught.value.problem.message


def test_a_file_is_no_code() -> None:
    assert not any(map(is_code, ["home.token", "-", "/root/7-amber-fox", "me@example", "token@host"]))


def test_a_code_is_void_after_its_time_and_after_three_attempts() -> None:
    offers = ActiveCodes(Random(1).randbytes)
    (first, _), (second, _) = offers.add(b"one", 10.0), offers.add(b"two", 20.0)
    assert offers.next_deadline() == 10.0
    assert [offers.attempt(first, 9.0) is not None for _ in range(ATTEMPTS + 1)] == [True] * ATTEMPTS + [False]
    assert offers.attempt(second, 19.0) is not None
    assert offers.attempt(second, 20.0) is None
    assert len(offers) == 0
    assert offers.attempt(first, 9.0) is None


@QUICK
@given(st.lists(st.tuples(st.booleans(), st.integers(1, 60)), max_size=120), st.integers(0, 2**33))
def test_an_old_code_never_names_a_newer_one(made: list[tuple[bool, int]], wall: int) -> None:
    """This holds even if every code is used up at once, and another process serves the next one."""
    numbers: list[tuple[int, int]] = []
    clock = lambda: wall  # noqa: E731
    offers = ActiveCodes(Random(1).randbytes, clock)
    for anew, pause in made:
        if anew:
            offers = ActiveCodes(Random(1).randbytes, clock)
        number, _ = offers.add(b"token", 0.0)
        assert 0 < number <= NUMBERS
        assert number not in [old for old, at in numbers if wall - at < NUMBERS - MOST]
        numbers.append((number, wall))
        offers.expire(0.0)
        wall += pause


def test_there_can_be_many_valid_codes_but_not_without_end() -> None:
    offers = ActiveCodes(Random(1).randbytes)
    assert len({offers.add(b"token", 10.0)[0] for _ in range(MOST)}) == MOST
    with pytest.raises(LocalError, match="already 64 valid codes"):
        offers.add(b"token", 10.0)


def test_a_code_becomes_its_token_and_other_words_become_nothing() -> None:
    joiner = Joiner(7, "amber-fox")
    number, message = read_opening(joiner.opening)
    inviter = Inviter(number, "amber-fox", message)
    assert inviter.is_right(joiner.prove(inviter.answer))
    box = inviter.give(b"the token")
    assert b"token" not in box
    assert joiner.open(box) == b"the token"
    assert inviter.received(joiner.receipt())
    for number, words in ((7, "amber-owl"), (8, "amber-fox")):
        stranger = Joiner(number, words)
        inviter = Inviter(7, "amber-fox", read_opening(stranger.opening)[1])
        assert not inviter.is_right(stranger.prove(inviter.answer))
        with pytest.raises(RemoteError, match="not from the machine that created this code"):
            stranger.open(inviter.give(b"the token"))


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
