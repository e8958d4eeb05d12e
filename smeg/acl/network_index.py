"""Indexes values by IP prefix, for exact, supernet and subnet lookups. Access rules may name thousands of addresses."""

from bisect import bisect_left
from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network

_Key = tuple[int, int, int]
"""The IP version, the first address and the prefix length."""


class NetworkIndex[Value]:
    def __init__(self, values: Iterable[tuple[IPv4Network | IPv6Network, Value]]) -> None:
        self._values: dict[_Key, list[Value]] = {}
        for network, value in values:
            self._values.setdefault(_key(network), []).append(value)
        self._keys = sorted(self._values)
        self._lengths = sorted({length for _, _, length in self._keys}, reverse=True)

    def at(self, network: IPv4Network | IPv6Network) -> list[Value]:
        return self._values.get(_key(network), [])

    def around(self, network: IPv4Network | IPv6Network) -> list[Value]:
        """The values of this network and of its supernets, the longest prefix first."""
        version, first, length = _key(network)
        bits = network.max_prefixlen
        keys = ((version, first >> (bits - each) << (bits - each), each) for each in self._lengths if each <= length)
        return [value for key in keys for value in self._values.get(key, ())]

    def inside(self, network: IPv4Network | IPv6Network) -> list[Value]:
        """The values of this network and of its subnets."""
        version, first, _ = key = _key(network)
        end = version, first + (1 << (network.max_prefixlen - network.prefixlen)), 0
        keys = self._keys[bisect_left(self._keys, key) : bisect_left(self._keys, end)]
        return [value for each in keys for value in self._values[each]]


def _key(network: IPv4Network | IPv6Network) -> _Key:
    return network.version, int(network.network_address), network.prefixlen
