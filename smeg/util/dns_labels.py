"""Validates and converts the names of nodes and meshes, which are DNS labels in any script.

Non-ASCII names are stored as IDNA 2008 A-labels (RFC 5891): `Zürich` is `xn--zrich-kva` in records, in JSON and in DNS.
Resolvers encode names in the same way, so `ping zürich.home.smeg` works.
"""

import re
from codecs import lookup
from functools import lru_cache
from unicodedata import category, name, normalize

from smeg.util.notation import short_repr, single_spaced

LABEL_RULE = "1 to 63 letters, digits and -, no - at either end"
LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
"""A label of a host name (RFC 1123, 2.1), in lower case."""
_A_LABEL = re.compile(r"\bxn--[a-z0-9-]+")
_PUNYCODE = lookup("punycode")
_SCRIPT_GROUPS = {"HIRAGANA": "CJK", "KATAKANA": "CJK", "KATAKANA-HIRAGANA": "CJK", "HANGUL": "CJK", "BOPOMOFO": "CJK"}
"""Scripts that may be mixed in one label."""


def label(text: str) -> str:
    """Convert a name to a lower-case DNS label. Raises `ValueError`, which says what is wrong."""
    lowered = single_spaced(text).lower()
    found = lowered if lowered.isascii() else _to_a_label(lowered)
    if not LABEL.fullmatch(found):
        raise ValueError(f"is {short_repr(text)}{did_you_mean(lowered)}")
    return found


def did_you_mean(text: str) -> str:
    """A suffix for an error message, such as ` (did you mean my-home?)`. Empty if no valid label is close."""
    is_name_in_mesh = text.lower().removesuffix(".").endswith(".smeg")
    meant = text.partition(".")[0] if is_name_in_mesh else text
    suggestion = re.sub(r"[\W_]+", "-", meant.lower()).strip("-")
    return f" (did you mean {suggestion}?)" if suggestion != text and is_label(suggestion) else ""


def is_label(text: str) -> bool:
    return LABEL.fullmatch(text if text.isascii() else _to_a_label(text)) is not None


def label_or_text(text: str) -> str:
    """Like `label`, but returns invalid input unchanged. For search terms."""
    try:
        return label(text)
    except ValueError:
        return text


def readable(text: str) -> str:
    """Decode the A-labels in `text` for display. Mixed-script labels stay encoded, against homograph attacks."""
    return _A_LABEL.sub(lambda found: _to_u_label(found[0]), text) if "xn--" in text else text


def _to_a_label(text: str) -> str:
    """The A-label, or an empty string if IDNA forbids the label. It allows letters, marks, digits and hyphens."""
    normalized = normalize("NFKC", text).lower()
    if not all(map(_is_allowed_character, normalized)):
        return ""
    if normalized.isascii():
        return normalized

    starts_with_mark = category(normalized[0]).startswith("M")
    if starts_with_mark or normalized.startswith("-") or normalized.endswith("-"):
        return ""
    punycode, _ = _PUNYCODE.encode(normalized)
    return f"xn--{punycode.decode('ascii')}"


def _is_allowed_character(character: str) -> bool:
    """A hyphen, or a character of the Unicode categories letter (L), mark (M) or decimal digit (Nd)."""
    return character == "-" or category(character).startswith(("L", "M", "Nd"))


@lru_cache(maxsize=1024)
def _to_u_label(encoded: str) -> str:
    try:
        text = _PUNYCODE.decode(encoded.removeprefix("xn--").encode("ascii"))[0]
    except UnicodeError:
        return encoded

    # A letter's Unicode name begins with its script, as in CYRILLIC SMALL LETTER A.
    all_scripts = {name(character, "?").split()[0] for character in text if character.isalpha()}
    scripts = {_SCRIPT_GROUPS.get(script, script) for script in all_scripts}
    is_safe_to_show = len(scripts) == 1 and text.isprintable()
    if is_safe_to_show and _to_a_label(text) == encoded:
        return text
    return encoded
