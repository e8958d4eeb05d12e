"""Decodes text that users have saved or pasted, and diagnoses wrong encodings and invisible characters."""

import re
from json import detect_encoding
from unicodedata import category, name

_SHAPING = re.compile("[\u061c\u200c-\u200f\U000e0020-\U000e007f]")
"""Zero-width characters that affect their neighbours: joiners, bidirectional marks, and emoji tag letters."""
UNDECODED = re.compile("[\udc80-\udcff]")
"""The lone surrogates with which `decode` represents bytes that are not UTF-8."""
_QUOTES = str.maketrans(
    dict.fromkeys("\u201c\u201d\u201e\u201f\xab\xbb", '"') | dict.fromkeys("\u2018\u2019\u201a\u201b\u2039\u203a", "'")
)


def decode(data: bytes) -> str:
    """Decode text in UTF-8, UTF-16 or UTF-32, with or without a byte-order mark.

    A byte that is not UTF-8 becomes a lone surrogate, as in file names (PEP 383). In a comment it does no harm.
    Elsewhere `one_line_problem` reports it.
    """
    encoding = detect_encoding(data)
    return data.decode(encoding, "surrogateescape" if encoding.startswith("utf-8") else "replace")


def encoding_problem(text: str) -> str:
    """The problem with a text that contains bytes that are not UTF-8, and what to do; empty if there are none."""
    if UNDECODED.search(text) is None:
        return ""
    return "is not saved as UTF-8 (save the file as UTF-8)"


def one_line_problem(text: str) -> str:
    """The problem with a text that should be one printable line, and what to do; empty if there is none."""
    if description := encoding_problem(text):
        return description
    character = next((character for character in text if not character.isprintable()), "")
    return f"holds {character_name(character)}, which is invisible (type the text again)" if character else ""


def short_line(text: str, max_characters: int) -> str:
    """Sanitise untrusted text for display: one truncated line without control characters."""
    printable = "".join(each if each.isprintable() else " " for each in text[:max_characters])
    return " ".join(printable.split())


def character_name(character: str) -> str:
    common_names = {"\t": "a tab", "\n": "a line break", "\r": "a line break", "\xa0": "a no-break space"}
    description = common_names.get(character) or f"the character {name(character, 'without a name').lower()}"
    return f"{description} (U+{ord(character):04X})"


def with_straight_quotes(text: str) -> str:
    return text.translate(_QUOTES)


def without_shaping(text: str) -> str:
    return _SHAPING.sub("", text)


def is_visible(text: str) -> bool:
    """Whether every character of a text can be seen, or shapes one that can. A character that is newer than this
    Python's Unicode counts as visible."""
    legible_text = without_shaping(text)
    if legible_text.isprintable():
        return True
    return all(each.isprintable() or category(each) == "Cn" for each in legible_text)  # Cn: unassigned.
