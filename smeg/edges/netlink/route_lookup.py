"""Looks up the route that a packet would take, like `ip route get ADDRESS mark MARK`.

All policy routing rules apply, including foreign ones. Nothing is sent, and no privilege is needed.
"""

import errno
import socket
from collections.abc import Iterable, Iterator
from contextlib import closing
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.edges.netlink.requests import GET, HEADER_BYTES, U32, Netlink, attribute, number_in
from smeg.edges.netlink.route_decoding import (
    FAMILIES,
    ROUTE_KINDS,
    RTA_DPORT,
    RTA_DST,
    RTA_GATEWAY,
    RTA_IIF,
    RTA_IP_PROTO,
    RTA_MARK,
    RTA_OIF,
    RTA_PREFSRC,
    RTA_SRC,
    RTA_TABLE,
    RTM_GETROUTE,
    RTMSG,
    address_in,
    interface_name,
    route_attributes,
)
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.model.host_setup.kernel_routing import UDP, Packet, Refusal, RouteLookup

_RTM_F_LOOKUP_TABLE = 0x1000
_RTM_F_FIB_MATCH = 0x2000
_REFUSALS: dict[int | None, Refusal] = {
    errno.EINVAL: "blackhole",
    errno.EACCES: "prohibit",
    errno.EHOSTUNREACH: "unreachable",
    errno.ENETUNREACH: "unreachable",
    errno.EXDEV: "blackhole",  # `rp_filter` drops a forwarded packet.
    errno.ENODEV: "unreachable",  # The interface by which the packet would arrive is gone.
    errno.EOPNOTSUPP: "unreachable",  # The kernel has no IPv6.
}


class Egress(Struct, frozen=True):
    interface: str
    gateway: IPv4Address | IPv6Address | None = None

    @property
    def in_mesh(self) -> bool:
        return self.interface.startswith(MESH_PREFIX)


def egress_for(address: IPv4Address | IPv6Address, mark: int) -> Egress | None:
    """The outgoing interface and gateway; None if the packet would be dropped. Raises `OSError` on a netlink error."""
    lookup = look_up(Packet(address, port=0, mark=mark))
    return Egress(lookup.interface, lookup.gateway) if lookup.interface else None


def look_up(packet: Packet) -> RouteLookup:
    """The route of a packet, or the kind of route that refuses it. Raises `OSError` on a netlink error."""
    with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
        response = _get_route(kernel, packet, _RTM_F_LOOKUP_TABLE)
    if isinstance(response, str):
        return RouteLookup(response)
    _family, _destination_bits, _source_bits, _protocol, kind, _flags = RTMSG.unpack_from(response, HEADER_BYTES)
    fields = route_attributes(response)
    return RouteLookup(
        "local" if ROUTE_KINDS.get(kind) == "local" else "unicast",
        interface_name(number_in(fields, RTA_OIF)),
        number_in(fields, RTA_TABLE),
        address_in(fields, RTA_GATEWAY),
        address_in(fields, RTA_PREFSRC),
    )


def matching_routes(packets: Iterable[Packet]) -> Iterator[memoryview]:
    """The raw messages of the FIB entries that these packets match. Raises `OSError`."""
    with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
        responses = (_get_route(kernel, packet, _RTM_F_LOOKUP_TABLE | _RTM_F_FIB_MATCH) for packet in packets)
        yield from (response for response in responses if not isinstance(response, str))


def _get_route(kernel: Netlink, packet: Packet, flags: int) -> memoryview | Refusal:
    destination = packet.destination
    source = packet.source
    source_bits = source.max_prefixlen if source else 0
    protocol = kind = 0  # The kernel fills these in.
    body = RTMSG.pack(FAMILIES[destination.version], destination.max_prefixlen, source_bits, protocol, kind, flags)
    body += attribute(RTA_DST, destination.packed) + attribute(RTA_MARK, U32.pack(packet.mark))
    if source is not None:
        body += attribute(RTA_SRC, source.packed)
    if packet.iif:
        try:
            body += attribute(RTA_IIF, U32.pack(socket.if_nametoindex(packet.iif)))
        except OSError:
            return _REFUSALS[errno.ENODEV]
    if packet.port:
        body += attribute(RTA_IP_PROTO, bytes([UDP])) + attribute(RTA_DPORT, packet.port.to_bytes(2))
    try:
        return kernel.request(RTM_GETROUTE, GET, body)[0]
    except OSError as error:
        if error.errno not in _REFUSALS:
            raise
        return _REFUSALS[error.errno]
