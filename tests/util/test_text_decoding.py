"""Text is read in every Unicode encoding in which editors save it. For other text, a message says what is wrong."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.util.text_decoding import decode, one_line_problem
from tests.helpers.builders import QUICK

ENCODINGS = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le", "utf-32-be")


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize("text", ["name: paris\r\n", "# Bücher, Книги, 本, 🐻\nmtu: 1400\n"])
def test_text_is_read_in_every_unicode_encoding(text: str, encoding: str) -> None:
    assert decode(text.encode(encoding)) == text


def test_text_that_is_not_unicode_is_reported_as_such() -> None:
    text = decode("name: Zürich".encode("cp1252"))
    assert text.startswith("name: Z")
    assert one_line_problem(text) == "is not saved as UTF-8 (save the file as UTF-8)"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("paris", ""),
        ("Zürich, Москва, 東京", ""),
        ("a\u00a0b", "a no-break space (U+00A0)"),
        ("a\tb", "a tab (U+0009)"),
        ("a\u200bb", "zero width space (U+200B)"),
        ("a\u202eb", "right-to-left override (U+202E)"),
        ("a\x00b", "without a name (U+0000)"),
    ],
)
def test_invisible_characters_are_named(text: str, said: str) -> None:
    assert said in one_line_problem(text)
    assert bool(one_line_problem(text)) == bool(said)


@QUICK
@given(st.binary())
def test_any_bytes_become_text(data: bytes) -> None:
    assert isinstance(decode(data), str)
