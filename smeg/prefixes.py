"""IPv6 prefixes for routing, which looks up and sorts millions of them."""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv6Network
from typing import Any

CACHE_SIZE = 1 << 14


class Prefix(IPv6Network):
    """An `IPv6Network` that computes its hash and its order only once."""

    def __init__(self, address: object, strict: bool = True) -> None:
        super().__init__(address, strict)
        self._address_and_length = int(self.network_address), self.prefixlen
        self._hash = super().__hash__()

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Prefix):
            return self._address_and_length == other._address_and_length
        return super().__eq__(other)

    def __lt__(self, other: Any) -> bool:
        if isinstance(other, Prefix):
            return self._address_and_length < other._address_and_length
        return super().__lt__(other)


@lru_cache(maxsize=CACHE_SIZE)
def prefix(first_address: int, length: int) -> IPv6Network:
    """The prefix with this length that begins at this address. Usually the same object for the same numbers."""
    return Prefix((first_address, length))


@lru_cache(maxsize=CACHE_SIZE)
def read_prefix(text: str) -> IPv6Network | None:
    """Read a prefix that somebody else has written; None if the text is not a prefix.

    A scope ("2001:db8::%1/48") is not allowed, because it would make equal prefixes compare as different.
    """
    try:
        return None if "%" in text else Prefix(text)
    except ValueError:
        return None
