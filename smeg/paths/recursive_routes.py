"""Chooses the routing table for a route, so that it never captures WireGuard's own packets (recursive routing).

These packets have an fwmark, and routes that could capture them go into a table that marked packets skip: the default
route, and all routes to shared subnets. Such a subnet may contain the underlay address of a member. It may also contain
a link of this host, whose own routes are then used first.

The main table gets only the overlay prefixes of other meshes, and only if no member has an underlay address in them.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from functools import lru_cache
from ipaddress import IPv6Address, IPv6Network

from smeg.documents.endpoints import Endpoint
from smeg.documents.records import Route
from smeg.model.tunnels.interface import Table

MAX_CACHED_ADDRESSES = 1 << 14
"""The most addresses whose integer value is cached, because each update of the interface needs them all."""


def table_for(route: Route, endpoints: Sequence[int]) -> Table:
    """The table for a route. `endpoints`: the `sorted_ipv6_ints` of all endpoints to which packets may be sent."""
    return Table.MAIN if route.overlay and not _contains_any(route.prefix, endpoints) else Table.UNMARKED


def sorted_ipv6_ints(endpoints: Iterable[Endpoint]) -> list[int]:
    numbers = (_ipv6_int(endpoint.host) for endpoint in endpoints)
    return sorted(number for number in numbers if number is not None)


def outside_overlay(endpoints: tuple[Endpoint, ...], overlay: IPv6Network) -> tuple[Endpoint, ...]:
    """The endpoints that are not inside the mesh itself. A member cannot be reached at an endpoint inside it."""
    outside: list[Endpoint] = []
    for endpoint in endpoints:
        number = _ipv6_int(endpoint.host)
        is_inside = number is not None and _contains_any(overlay, [number])
        if not is_inside:
            outside.append(endpoint)
    return tuple(outside)


def _contains_any(prefix: IPv6Network, numbers: Sequence[int]) -> bool:
    """Whether the prefix contains one of these addresses, which have to be sorted."""
    first = bisect_left(numbers, int(prefix.network_address))
    return first < len(numbers) and numbers[first] <= int(prefix.broadcast_address)


@lru_cache(maxsize=MAX_CACHED_ADDRESSES)
def _ipv6_int(host: str) -> int | None:
    try:
        return int(IPv6Address(host.partition("%")[0]))
    except ValueError:
        return None
