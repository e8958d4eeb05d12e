"""Extends `ipaddress` with prefixes that are cheap to hash and sort, and with set operations on networks."""

from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network
from typing import Any

CACHE_SIZE = 1 << 14
Network = IPv4Network | IPv6Network
ALL_MESHES = "fd00::/8"
"""Contains the prefix of every mesh, including those that are bridged later."""


class Prefix(IPv6Network):
    """An `IPv6Network` that caches its hash and its sort key, because routing needs both millions of times."""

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
    """Recently used prefixes are interned."""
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


def parse_networks(texts: Iterable[str]) -> list[Network]:
    """The networks and single addresses among the texts. Other texts, such as host names, are skipped."""
    found = []
    for text in texts:
        with suppress(ValueError):
            found.append(ip_network(text))
    return found


def is_within(network: Network, others: Iterable[Network]) -> bool:
    return any(network[0] in other and network[-1] in other for other in others)


def not_within[AnyNetwork: Network](networks: Iterable[AnyNetwork], others: Collection[Network]) -> list[AnyNetwork]:
    """The networks that none of the `others` contains. Unlike `is_within`, it is fast for thousands of them."""
    exact = frozenset(others)
    lengths = {each.prefixlen for each in exact}
    found = []
    for network in networks:
        wider = (network.supernet(new_prefix=length) for length in lengths if length < network.prefixlen)
        if network not in exact and exact.isdisjoint(wider):
            found.append(network)
    return found


def disjoint_from(networks: Iterable[Network], avoided: Collection[Network]) -> list[Network]:
    """The networks that overlap none of the `avoided` ones."""
    disjoint = []
    for network in networks:
        overlaps = any(other[0] in network or network[0] in other for other in avoided)
        if not overlaps:
            disjoint.append(network)
    return disjoint


def without_holes(network: Network, holes: Iterable[Network]) -> list[Network]:
    """The widest subnets of a network that overlap none of the holes."""
    overlapping = [hole for hole in holes if hole.overlaps(network)]
    if not overlapping:
        return [network]
    if any(hole.prefixlen <= network.prefixlen for hole in overlapping):
        return []
    return [rest for half in network.subnets() for rest in without_holes(half, overlapping)]


def collapse_networks(networks: Collection[Network]) -> list[Network]:
    """The shortest list with the same addresses, IPv4 first."""
    ipv4 = collapse_addresses(network for network in networks if isinstance(network, IPv4Network))
    ipv6 = collapse_addresses(network for network in networks if isinstance(network, IPv6Network))
    return [*ipv4, *ipv6]


def intersection(networks: Iterable[Network], others: Collection[Network]) -> list[Network]:
    """The parts of `networks` that are within `others`."""
    parts = []
    for network in networks:
        if is_within(network, others):
            parts.append(network)
        else:
            parts += (each for each in others if is_within(each, [network]))
    return parts
