"""Asks the kernel which way a packet with a firewall mark would take, as `ip route get ADDRESS mark MARK` does.

The routing rules of all programs apply. Nothing is sent, and no privilege is needed.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterable, Iterator
from contextlib import closing
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.edges.netlink.requests import GET, HEADER_BYTES, U32, Netlink, attribute, number_in
from smeg.edges.netlink.route_decoding import (
    FAMILIES,
    KINDS,
    ROUTE,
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
    address_in,
    fields_of,
    interface_at,
)
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.model.host_setup.kernel_routing import UDP, Packet, Refusal, RouteLookup

_RTM_F_LOOKUP_TABLE, _RTM_F_FIB_MATCH = 0x1000, 0x2000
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
    """None if the packet would not be sent. Raises `OSError` if the kernel cannot be asked."""
    routed = look_up(Packet(address, 0, mark))
    return Egress(routed.interface, routed.gateway) if routed.interface else None


def look_up(packet: Packet) -> RouteLookup:
    """Raises `OSError` if the kernel cannot be asked."""
    with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
        answer = _ask(kernel, packet, _RTM_F_LOOKUP_TABLE)
    if isinstance(answer, str):
        return RouteLookup(answer)
    *_, kind, _ = ROUTE.unpack_from(answer, HEADER_BYTES)
    fields = fields_of(answer)
    return RouteLookup(
        "local" if KINDS.get(kind) == "local" else "unicast",
        interface_at(number_in(fields, RTA_OIF)),
        number_in(fields, RTA_TABLE),
        address_in(fields, RTA_GATEWAY),
        address_in(fields, RTA_PREFSRC),
    )


def matching_routes(packets: Iterable[Packet]) -> Iterator[memoryview]:
    """The messages with the routes that these packets take. Raises `OSError`."""
    with closing(Netlink(socket.NETLINK_ROUTE)) as kernel:
        answers = (_ask(kernel, packet, _RTM_F_LOOKUP_TABLE | _RTM_F_FIB_MATCH) for packet in packets)
        yield from (answer for answer in answers if not isinstance(answer, str))


def _ask(kernel: Netlink, packet: Packet, flags: int) -> memoryview | Refusal:
    to, source = packet.destination, packet.source
    body = ROUTE.pack(FAMILIES[to.version], to.max_prefixlen, source.max_prefixlen if source else 0, 0, 0, flags)
    body += attribute(RTA_DST, to.packed) + attribute(RTA_MARK, U32.pack(packet.mark))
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
