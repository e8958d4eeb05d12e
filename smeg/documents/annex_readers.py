"""Declares how the body of each annex is read. Any member can sign any bytes under any label.

A reader takes the bytes of a body, and never raises an exception: a body that does not have the declared type counts as
absent. The annex itself is stored and passed on all the same, because a later release may be able to read it.

To add an annex, give its module a `LABEL` and a function that is marked with `@reads_json` or `@reads_bytes`. Then add
an example to `tests/helpers/odd_annexes.py`, from which the tests make odd bodies. Only a body that is itself a
document needs no reader, because it passes the checks of all documents.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import TypeVar

import msgspec

from smeg.errors import RemoteError
from smeg.untrusted_json import parse_json

Content = TypeVar("Content")
"""The declared type of a body in JSON."""
Result = TypeVar("Result")
Default = TypeVar("Default")

READERS: dict[str, Callable[[bytes], object]] = {}
"""The readers of the modules that are loaded, by the label or its beginning."""


def reads_bytes(
    label: str, otherwise: Default, cached: int = 256
) -> Callable[[Callable[[bytes], Result]], Callable[[bytes], Result | Default]]:
    """Marks the function that reads a body, and that may raise `ValueError` or `RemoteError`. `otherwise` is the
    result for an empty or unreadable body. The results for so many bodies are `cached`, so nobody may change them."""

    def declare(read: Callable[[bytes], Result]) -> Callable[[bytes], Result | Default]:
        @lru_cache(maxsize=cached)
        def reader(body: bytes) -> Result | Default:
            try:
                return read(body) if body else otherwise
            except (ValueError, RemoteError):
                return otherwise

        READERS[label] = reader
        return reader

    return declare


def reads_json(
    label: str, content: type[Content], otherwise: Default, cached: int = 256
) -> Callable[[Callable[[Content], Result]], Callable[[bytes], Result | Default]]:
    """Like `reads_bytes`, for a body in JSON. The function gets only values of the type `content`, without the fields
    that this type does not have."""

    def declare(read: Callable[[Content], Result]) -> Callable[[bytes], Result | Default]:
        return reads_bytes(label, otherwise, cached)(lambda body: read(msgspec.convert(parse_json(body), content)))

    return declare
