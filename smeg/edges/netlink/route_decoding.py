"""Decodes rtnetlink route messages, and fetches the nexthop objects that they name (linux/rtnetlink.h).

A host may have a million routes, so `OverlapFilter` discards messages before objects are built from them.
"""

import errno
import socket
import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from contextlib import closing
from ipaddress import IPv4Network, IPv6Network, ip_address
from typing import Literal

from smeg.edges.netlink.requests import GET, HEADER_BYTES, U32, Attributes, Netlink, attribute, attributes, number_in
from smeg.model.host_setup.kernel_routing import PROTOCOL, Address, ListedRoute, Network, Refusal
from smeg.model.host_setup.nft_text import collapsed

FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
RTM_GETROUTE = 26
RTMSG = struct.Struct("=BBBxxBxBI")
"""The family, the prefix lengths of destination and source, the protocol, the type, and the flags."""
RTA_DST = 1
RTA_SRC = 2
RTA_IIF = 3
RTA_OIF = 4
RTA_GATEWAY = 5
RTA_PRIORITY = 6
RTA_PREFSRC = 7
RTA_MULTIPATH = 9
RTA_TABLE = 15
RTA_MARK = 16
RTA_IP_PROTO = 27
RTA_DPORT = 29
RTA_NH_ID = 30
ROUTE_KINDS: dict[int, Literal["unicast", "local", "throw"] | Refusal] = {
    1: "unicast", 2: "local", 4: "local", 6: "blackhole", 7: "unreachable", 8: "prohibit", 9: "throw",
}  # fmt: skip
"""By RTN_* value. Anycast (4) counts as local. A `Refusal` is a route type that drops the packet."""
_RTNEXTHOP = struct.Struct("=Hxxi")
"""The length and the interface of one of several next hops."""
_RTM_GETNEXTHOP = 106
_NEXTHOP_HEADER = bytes(8)
_NHA_ID, _NHA_GROUP, _NHA_OIF, _NHA_GATEWAY = 1, 2, 5, 6  # From linux/nexthop.h.
_GROUP_ENTRY = struct.Struct("=I4x")
_Hop = tuple[int, Address | None]
"""The index of an interface, and the gateway."""


class OverlapFilter:
    """A predicate: whether a route message's prefix overlaps any of these networks."""

    def __init__(self, networks: Iterable[Network]) -> None:
        networks = list(networks)
        self._ranges: dict[int, list[tuple[int, int]]] = {
            family: [(int(each[0]), int(each[-1])) for each in collapsed(networks, version)]
            for version, family in FAMILIES.items()
        }
        """For each address family, the first and last address of each network, sorted and without overlaps."""

    def __call__(self, message: memoryview) -> bool:
        family, length, *_ = RTMSG.unpack_from(message, HEADER_BYTES)
        ranges = self._ranges.get(family)
        if not ranges:
            return False
        first_address = next((int.from_bytes(value) for kind, value in _attributes(message) if kind == RTA_DST), 0)
        address_bits = 32 if family == socket.AF_INET else 128
        last_address = first_address + (1 << (address_bits - length)) - 1

        # Of the ranges that begin no later than the route ends, the last one reaches furthest.
        position = bisect_right(ranges, last_address, key=lambda each: each[0])
        if position == 0:
            return False
        _, range_end = ranges[position - 1]
        return range_end >= first_address


def is_own_route(message: memoryview) -> bool:
    *_, protocol, _, _ = RTMSG.unpack_from(message, HEADER_BYTES)
    return bool(protocol == PROTOCOL)


def route_attributes(message: memoryview) -> Attributes:
    return dict(_attributes(message))


def _attributes(message: memoryview) -> Iterator[tuple[int, memoryview]]:
    return attributes(message[HEADER_BYTES + RTMSG.size :])


def address_in(fields: Attributes, kind: int) -> Address | None:
    return ip_address(bytes(fields[kind])) if kind in fields else None


def interface_name(index: int) -> str:
    """Empty if there is no such interface."""
    try:
        return socket.if_indextoname(index)
    except OSError:
        return ""


def decode_route(message: memoryview) -> Iterator[ListedRoute]:
    """Yield one route per next hop, and none for broadcast and multicast routes. Raises `OSError`."""
    family, length, _, protocol, kind, _ = RTMSG.unpack_from(message, HEADER_BYTES)
    if kind not in ROUTE_KINDS:
        return
    fields = route_attributes(message)
    first_address = int.from_bytes(fields.get(RTA_DST, b""))
    prefix = IPv4Network((first_address, length)) if family == socket.AF_INET else IPv6Network((first_address, length))
    table = number_in(fields, RTA_TABLE)
    metric = number_in(fields, RTA_PRIORITY)
    for index, gateway in _next_hops(fields):
        interface = interface_name(index)
        yield ListedRoute(prefix, interface, table, ROUTE_KINDS[kind], gateway, metric, is_own=protocol == PROTOCOL)


def _next_hops(fields: Attributes) -> Iterator[_Hop]:
    if remaining := fields.get(RTA_MULTIPATH):
        while remaining:
            length, index = _RTNEXTHOP.unpack_from(remaining)
            hop_fields = dict(attributes(remaining[_RTNEXTHOP.size : length]))
            yield index, address_in(hop_fields, RTA_GATEWAY)
            remaining = remaining[max(length, _RTNEXTHOP.size) :]
    elif RTA_NH_ID in fields and RTA_OIF not in fields:
        # With `nexthop_compat_mode=0`, a route has only the id of its nexthop object.
        yield from _read_nexthop_object(number_in(fields, RTA_NH_ID))
    else:
        yield number_in(fields, RTA_OIF), address_in(fields, RTA_GATEWAY)


def _read_nexthop_object(nexthop_id: int) -> list[_Hop]:
    query = _NEXTHOP_HEADER + attribute(_NHA_ID, U32.pack(nexthop_id))
    try:
        with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
            (response,) = kernel.request(_RTM_GETNEXTHOP, GET, query)
    except OSError as error:
        if error.errno == errno.ENOENT:
            return []  # The next hop has just been removed, and its routes with it.
        raise
    fields = dict(attributes(response[HEADER_BYTES + len(_NEXTHOP_HEADER) :]))
    if _NHA_GROUP in fields:
        group = _GROUP_ENTRY.iter_unpack(fields[_NHA_GROUP])
        return [hop for (member,) in group for hop in _read_nexthop_object(member)]
    return [(number_in(fields, _NHA_OIF), address_in(fields, _NHA_GATEWAY))]
