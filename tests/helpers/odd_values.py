"""Makes variants of valid JSON, each with one odd value."""

from collections.abc import Iterator
from typing import Any

import orjson

DEEP = [b"[" * 1010 + b"]" * 1010, b'{"a":' * 1010 + b"1" + b"}" * 1010]
"""The parser accepts these, but Python cannot print or compare them."""
NUMBERS = [b"0", b"-1", b"1.5", b"1e308", b"65536", b"%d" % (2**63 - 1), b"%d" % (2**64 - 1), b"%d" % -(2**63)]
TEXTS = [
    orjson.dumps(text)
    for text in (
        "", " ", "\0", "a\nb\x1b[2J", "\N{SUPERSCRIPT TWO}", "\U0001f600\u202e", "%s{0}", "../..", "a" * 64, "9" * 4400,
        "a..b", "::", "::/0", "fe80::1%a", "fe80::%a/64", "0.0.0.0/0", "255.255.255.255/32", "::ffff:0:0/96",
        "[", "A" * 43,
    )
]  # fmt: skip
OTHERS = [b"null", b"true", b"[]", b"{}", b"[null]", b"[[]]", b'{"a":{}}', b'[""]']
ODD_VALUES = [*DEEP, *NUMBERS, *TEXTS, *OTHERS]
"""As JSON."""


def variants(valid: Any, values: list[bytes] = ODD_VALUES) -> Iterator[bytes]:
    """The JSON of `valid`, with each of the values in each place: the whole, each item, each field, and a new field."""
    for value in values:
        yield from map(orjson.dumps, _replaced(valid, orjson.Fragment(value)))


def _replaced(valid: Any, odd: orjson.Fragment) -> Iterator[Any]:
    yield odd
    if isinstance(valid, dict):
        yield {**valid, "unknown": odd}
        yield from ({**valid, name: each} for name in valid for each in _replaced(valid[name], odd))
    elif isinstance(valid, list) and valid:
        yield from ([each, *valid[1:]] for each in _replaced(valid[0], odd))
