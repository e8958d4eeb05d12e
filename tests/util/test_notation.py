"""All accepted notations with their values, and refused ones with the error message."""

import re
from collections.abc import Callable
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scenarios.script.reading import parse as parse_script
from scenarios.script.values import offset, share
from smeg.api.schemas import body_model
from smeg.cli import parameters
from smeg.commands.invitations import InviteRequest
from smeg.config.configuration import parse
from smeg.config.values import endpoint, listening_endpoint, parse_address, parse_prefix, prefix_rule
from smeg.edges.system import argument_types
from smeg.util.dns_labels import label
from smeg.util.notation import (
    abridged,
    duration_in_words,
    duration_text,
    first_few,
    read_boolean,
    read_duration,
    read_number,
    read_seconds,
    read_size,
    read_whole_number,
    rough_duration,
    series,
    short_duration,
)
from tests.helpers.builders import QUICK

DURATIONS = {
    "0": 0,
    "10s": 10,
    "10 s": 10,
    "10\u00a0s": 10,
    " 10s\n": 10,
    "010s": 10,
    "10sec": 10,
    "10 seconds": 10,
    "250ms": 0.25,
    "10m": 600,
    "10min": 600,
    "1 minute": 60,
    "1h": 3600,
    "1.5h": 5400,
    "2 hrs": 7200,
    "1h30m": 5400,
    "1 h 30 min": 5400,
    "1d12h": 129600,
    "7d": 604800,
    "1 week": 604800,
    "1w1d1h1m1s1ms": 694861.001,
}
SECONDS = {**DURATIONS, "10": 10, "0.5": 0.5, ".5": 0.5, "010": 10, "1_000": 1000, "1.0e+3": 1000}
"""Notations for settings where a number without a unit means seconds."""
SIZES = {
    "1420": 1420,
    "1420 B": 1420,
    "2k": 2048,
    "2K": 2048,
    "2 KiB": 2048,
    "2kB": 2000,
    "1.5M": 1572864,
    "100 MiB": 104857600,
    "100MB": 100000000,
    "1G": 1073741824,
}
WHOLE = {
    "60": 60,
    "060": 60,
    "0053": 53,
    " 60 ": 60,
    "+60": 60,
    "-1": -1,
    "1_000": 1000,
    "60.0": 60,
    "0x10": 16,
    "0b11": 3,
}
NUMBERS = {"1.5": 1.5, "01.5": 1.5, "1": 1, "-2": -2, "1e3": 1000}
TRUTH = {
    **dict.fromkeys(["true", "True", "TRUE", "yes", "Yes", "y", "on", " on "], True),
    **dict.fromkeys(["false", "False", "no", "No", "NO", "n", "off", "OFF"], False),
}
ENDPOINTS = {
    "192.0.2.1": "192.0.2.1",
    "192.0.2.1:51800": "192.0.2.1:51800",
    "2001:DB8:0::7": "2001:db8::7",
    "[2001:db8::7]": "2001:db8::7",
    "[2001:db8::7]:51800": "[2001:db8::7]:51800",
    "Paris.example.org.": "paris.example.org",
    "paris.example.org:51800": "paris.example.org:51800",
}
LISTENING = {
    "9478": "127.0.0.1:9478",
    "*:9478": "[::]:9478",
    ":9478": "[::]:9478",
    "[::1]:9478": "[::1]:9478",
    "192.0.2.1:9478": "192.0.2.1:9478",
    "0": "127.0.0.1:0",
    "127.0.0.1:0": "127.0.0.1:0",
}
PREFIXES = {"2001:db8::/32": "2001:db8::/32", "2001:DB8:0:0::/32": "2001:db8::/32", "fd00::1/128": "fd00::1/128"}
RULES = {"2001:db8::/32": "2001:db8::/32", "!2001:db8::/32": "!2001:db8::/32", "! ::/0": "!::/0"}
NAMES = {
    "paris-1": "paris-1",
    " Paris ": "paris",
    "Z\u00fcrich": "xn--zrich-kva",
    "Zu\u0308rich": "xn--zrich-kva",
    "\uff50\uff41\uff52\uff49\uff53": "paris",
}
SHARES = {"5 %": 0.05, "5%": 0.05, "12.5 %": 0.125, "100 %": 1}
OFFSETS = {"5s": 5, "-5s": -5, "- 1h30m": -5400}
TABLES: tuple[tuple[Callable[[str], object], dict[str, object]], ...] = (
    (read_duration, dict(DURATIONS)),
    (read_seconds, dict(SECONDS)),
    (read_size, dict(SIZES)),
    (read_whole_number, dict(WHOLE)),
    (read_number, dict(NUMBERS)),
    (read_boolean, dict(TRUTH)),
    (lambda text: str(endpoint(text)), dict(ENDPOINTS)),
    (lambda text: str(listening_endpoint(text)), dict(LISTENING)),
    (lambda text: str(parse_prefix(text)), dict(PREFIXES)),
    (lambda text: str(prefix_rule(text)), dict(RULES)),
    (label, dict(NAMES)),
    (share, dict(SHARES)),
    (offset, dict(OFFSETS)),
)
REFUSED: tuple[tuple[Callable[[str], object], str, str], ...] = (
    (read_duration, "10", "no unit (10s, 10m, 10h or 10d)"),
    (read_duration, "1:30", "write 1m30s or 1h30m"),
    (read_seconds, "1:30", "write 1m30s or 1h30m"),
    (read_duration, "1:30:15", "did you mean 1h30m15s?"),
    (read_duration, "1,000ms", "did you mean 1000ms?"),
    (read_duration, "-1h30m", "is not a duration"),
    (read_duration, "1h30", "did you mean 1h30m?"),
    (read_duration, "1,5h", "did you mean 1.5h?"),
    (read_duration, "10S", "did you mean 10s?"),
    (read_duration, "10M", "minutes or months"),
    (read_duration, "10 mnt", "has the unit 'mnt'"),
    (read_duration, "30m1h", "from the largest to the smallest"),
    (read_duration, "5s5s", "from the largest to the smallest"),
    (read_duration, "-5s", "is not a duration"),
    (read_duration, "", "is not a duration"),
    (read_duration, "soon", "is not a duration"),
    (read_duration, "n/a", "is not a duration"),
    (read_size, "1,420", "did you mean 1420?"),
    (read_size, "10 apples", "is not a size"),
    (read_whole_number, "51,800", "did you mean 51800?"),
    (read_whole_number, "51.800", "did you mean 51800?"),
    (read_whole_number, "1.5", "is not a whole number"),
    (read_whole_number, "1:30", "is not a whole number"),
    (read_whole_number, "9" * 5000, "is not a whole number"),
    (read_whole_number, "", "is not a whole number"),
    (read_number, "1,5", "is not a number"),
    (read_boolean, "1", "did you mean true?"),
    (read_boolean, "disabled", "did you mean false?"),
    (read_boolean, "perhaps", "neither true nor false"),
    (parse_address, "2001:db8::1:51800", "did you mean [2001:db8::1]:51800?"),
)


@pytest.mark.parametrize(
    ("read", "written", "meaning"), [(read, *row) for read, rows in TABLES for row in rows.items()]
)
def test_each_notation_is_read_with_its_meaning(read: Callable[[str], object], written: str, meaning: object) -> None:
    found = read(written)
    assert found == pytest.approx(meaning)
    assert isinstance(found, bool) == isinstance(meaning, bool)


@pytest.mark.parametrize(("read", "written", "said"), REFUSED)
def test_an_ambiguous_value_is_refused_with_a_suggestion(
    read: Callable[[str], object], written: str, said: str
) -> None:
    with pytest.raises(ValueError, match=re.escape(said)):
        read(written)


@pytest.mark.parametrize("written", ["51800", "192.0.2.1:51800", "[::1]:51800"])
def test_brackets_are_suggested_only_around_an_ipv6_address(written: str) -> None:
    with pytest.raises(ValueError, match=r"is not an IP address[^[]*$"):
        parse_address(written)


@QUICK
@given(st.integers(0, 10**12))
def test_a_duration_that_is_written_reads_as_the_same(microseconds: int) -> None:
    assert read_duration(duration_text(microseconds / 10**6)) == pytest.approx(microseconds / 10**6, abs=1e-6)


@QUICK
@given(st.text() | st.text("0123456789.,:_-+ smhdwMKGiBxe"), st.sampled_from([read for read, _ in TABLES]))
def test_any_text_is_read_or_refused(text: str, read: Callable[[str], object]) -> None:
    with suppress(ValueError):
        assert read(text) is not None


@pytest.mark.parametrize(
    ("written", "meaning"), [(text, value) for text, value in DURATIONS.items() if 1 <= value <= 3600]
)
def test_a_duration_is_written_in_the_same_way_everywhere(written: str, meaning: float) -> None:
    assert parse(f"restartGrace: '{written}'", "node.yaml").restart_grace == meaning
    assert parse_script(f"hosts: {{peers: {{count: 3}}}}\nlasts: '{written}'", "made.yaml").lasts == meaning
    assert parameters.Duration(10**9)(written) == argument_types.seconds(written) == meaning
    assert body_model(InviteRequest, ["expires"]).model_validate({"expires": written}).expires == meaning


@pytest.mark.parametrize(
    ("seconds", "short", "rough", "in_words"),
    [
        (0, "0s", "0 s", "0 seconds"),
        (119, "1m 59s", "1 min", "119 seconds"),
        (3605, "1h 5s", "1 h", "60 minutes"),
        (129_661, "1d 12h", "1 d", "36 hours"),
        (800 * 86400, "800d", "800 d", "2 years"),
    ],
)
def test_durations_in_messages(seconds, short, rough, in_words):
    assert (short_duration(seconds), rough_duration(seconds), duration_in_words(seconds)) == (short, rough, in_words)


def test_a_series_has_its_conjunction_before_the_last_word():
    assert [series("abc"[:count]) for count in range(4)] == ["", "a", "a and b", "a, b and c"]
    assert series("abc", "or") == "a, b or c"


def test_a_long_list_counts_what_it_leaves_out():
    assert abridged(["c", "b", "a"]) == "c, b, a"
    assert abridged(["c", "b", "a"], limit=2) == "c, b and 1 more"
    assert first_few("edcba") == "a, b, c and 2 more"
