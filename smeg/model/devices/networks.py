"""Compares, subtracts and merges networks, such as those in the AllowedIPs of a device's WireGuard config file."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network

Network = IPv4Network | IPv6Network
ALL_MESHES = "fd00::/8"
"""Contains the prefix of every mesh, including those that are bridged later."""


def parse_networks(texts: Iterable[str]) -> list[Network]:
    """The networks and single addresses among the texts. Other texts, such as host names, are skipped."""
    found = []
    for text in texts:
        with suppress(ValueError):
            found.append(ip_network(text))
    return found


def is_within(network: Network, others: Iterable[Network]) -> bool:
    return any(network[0] in other and network[-1] in other for other in others)


def disjoint_from(networks: Iterable[Network], avoided: Collection[Network]) -> list[Network]:
    return [each for each in networks if not any(other[0] in each or each[0] in other for other in avoided)]


def without_holes(network: Network, holes: Iterable[Network]) -> list[Network]:
    """The widest subnets of a network that overlap none of the holes."""
    touching = [hole for hole in holes if hole.overlaps(network)]
    if any(hole.prefixlen <= network.prefixlen for hole in touching):
        return []
    return [rest for half in network.subnets() for rest in without_holes(half, touching)] if touching else [network]


def collapse_networks(networks: Collection[Network]) -> list[Network]:
    """The shortest list with the same addresses, IPv4 first."""
    ipv4 = collapse_addresses(network for network in networks if isinstance(network, IPv4Network))
    ipv6 = collapse_addresses(network for network in networks if isinstance(network, IPv6Network))
    return [*ipv4, *ipv6]
