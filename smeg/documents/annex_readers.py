"""Provides decorators for the parsers of annexes, the labelled documents that a node signs and publishes by gossip.

Any member can sign any bytes under any label. So a decorated reader never raises: a malformed body counts as absent.
The annex is still stored and forwarded, because a later release may be able to read it.

To add an annex, give its module a `LABEL` and a function decorated with `@reads_json` or `@reads_bytes`. Then add an
example to `tests/helpers/odd_annexes.py`, from which the tests derive malformed bodies. A body that is itself a signed
document needs no reader, because it is validated like all documents.
"""

from collections.abc import Callable
from functools import lru_cache

import msgspec

from smeg.errors import RemoteError
from smeg.util.untrusted_json import parse_json

READERS: dict[str, Callable[[bytes], object]] = {}
"""The readers of all imported modules, by label or label prefix."""


def reads_bytes[Result, Default](
    label: str, otherwise: Default, cached: int = 256
) -> Callable[[Callable[[bytes], Result]], Callable[[bytes], Result | Default]]:
    """Decorate a function that parses a body, and may raise `ValueError` or `RemoteError`. The reader returns
    `otherwise` for an empty or malformed body. Up to `cached` results are cached, and must not be mutated."""

    def declare(read: Callable[[bytes], Result]) -> Callable[[bytes], Result | Default]:
        @lru_cache(maxsize=cached)
        def reader(body: bytes) -> Result | Default:
            try:
                return read(body) if body else otherwise
            except ValueError, msgspec.ValidationError, RemoteError:
                return otherwise

        READERS[label] = reader
        return reader

    return declare


def reads_json[Result, Content, Default](
    label: str, content: type[Content], otherwise: Default, cached: int = 256
) -> Callable[[Callable[[Content], Result]], Callable[[bytes], Result | Default]]:
    """Like `reads_bytes`, for JSON. The function gets the body converted to `content`, without unknown fields."""

    def declare(read: Callable[[Content], Result]) -> Callable[[bytes], Result | Default]:
        return reads_bytes(label, otherwise, cached)(lambda body: read(msgspec.convert(parse_json(body), content)))

    return declare
