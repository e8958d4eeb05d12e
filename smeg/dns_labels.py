"""The names of nodes and meshes: DNS labels, which people can write and read in any script.

A name with letters beyond ASCII is kept as IDNA 2008 encodes it (RFC 5891): `Zürich` is `xn--zrich-kva` in records, in
JSON and in DNS. Resolvers encode names in the same way, so `ping zürich.home.smeg` works.
"""

from __future__ import annotations

import re
from codecs import lookup
from functools import lru_cache
from unicodedata import category, name, normalize

from smeg.notation import short_repr, single_spaced

LABEL_RULE = "1 to 63 letters, digits and -, no - at either end"
_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_ENCODED = re.compile(r"\bxn--[a-z0-9-]+")
_PUNYCODE = lookup("punycode")
_ALIKE = {"HIRAGANA": "CJK", "KATAKANA": "CJK", "KATAKANA-HIRAGANA": "CJK", "HANGUL": "CJK", "BOPOMOFO": "CJK"}
"""Scripts that are written together."""


def label(text: str) -> str:
    """The DNS label for a name. Upper and lower case mean the same. Raises `ValueError`, which says what is wrong."""
    lowered = single_spaced(text).lower()
    found = lowered if lowered.isascii() else _encoded(lowered)
    if not _LABEL.fullmatch(found):
        raise ValueError(f"is {short_repr(text)}{did_you_mean(lowered)}")
    return found


def did_you_mean(text: str) -> str:
    """The valid name that was probably meant by one that is not valid: ` (did you mean my-home?)`."""
    near = re.sub(r"[\W_]+", "-", text.lower()).strip("-")
    return f" (did you mean {near}?)" if near != text and is_label(near) else ""


def is_label(text: str) -> bool:
    return _LABEL.fullmatch(text if text.isascii() else _encoded(text)) is not None


def label_or_text(text: str) -> str:
    """The label for a name that somebody searches for. A text that cannot be a label stays as it is."""
    try:
        return label(text)
    except ValueError:
        return text


def readable(text: str) -> str:
    """`text` with encoded names as people write them. Names that mix scripts stay encoded, because they may imitate
    others."""
    return _ENCODED.sub(lambda found: _decoded(found[0]), text) if "xn--" in text else text


def _encoded(text: str) -> str:
    """Empty if IDNA does not allow the label. It only allows letters, marks, digits and hyphens."""
    usual = normalize("NFKC", text).lower()
    if not all(
        character == "-" or category(character)[0] in "LM" or category(character) == "Nd" for character in usual
    ):
        return ""
    if usual.isascii():
        return usual
    if category(usual[0])[0] == "M" or usual[0] == "-" or usual[-1] == "-":
        return ""
    return f"xn--{_PUNYCODE.encode(usual)[0].decode('ascii')}"


@lru_cache(maxsize=1024)
def _decoded(encoded: str) -> str:
    try:
        text = _PUNYCODE.decode(encoded.removeprefix("xn--").encode("ascii"))[0]
    except UnicodeError:
        return encoded
    all_scripts = {name(character, "?").split()[0] for character in text if character.isalpha()}
    scripts = {_ALIKE.get(script, script) for script in all_scripts}
    return text if len(scripts) == 1 and text.isprintable() and _encoded(text) == encoded else encoded
