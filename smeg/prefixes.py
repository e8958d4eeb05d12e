"""Provides IPv6 prefixes that are cheap to hash and sort, because routing does both millions of times."""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv6Network
from typing import Any

CACHE_SIZE = 1 << 14


class Prefix(IPv6Network):
    """An `IPv6Network` that caches its hash and its sort key."""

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
    """The prefix with this network address and length. Recently used prefixes are interned."""
    return Prefix((first_address, length))


@lru_cache(maxsize=CACHE_SIZE)
def read_prefix(text: str) -> IPv6Network | None:
    """Parse an untrusted prefix; None if it is invalid.

    A zone index ("2001:db8::%1/48") is rejected, because it would make equal prefixes compare as different.
    """
    try:
        return None if "%" in text else Prefix(text)
    except ValueError:
        return None
