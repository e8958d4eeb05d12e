"""Asks the kernel which way a packet with a firewall mark would take, as `ip route get ADDRESS mark MARK` does.

The routing rules of all programs apply. Nothing is sent, and no privilege is needed.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

from msgspec import Struct

from smeg.edges.system.interfaces import MESH_PREFIX

# From linux/netlink.h and linux/rtnetlink.h.
_HEADER = struct.Struct("=IHHII")
_ROUTE = struct.Struct("=BB10x")
_ATTRIBUTE = struct.Struct("=HH")
_NUMBER = struct.Struct("=I")
_NLM_F_REQUEST = 1
_RTM_NEWROUTE, _RTM_GETROUTE = 24, 26
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_MARK = 1, 4, 5, 16
_MAX_ANSWER = 8192


class Way(Struct, frozen=True):
    interface: str
    gateway: IPv4Address | IPv6Address | None = None

    @property
    def in_mesh(self) -> bool:
        return self.interface.startswith(MESH_PREFIX)


def way_to(address: IPv4Address | IPv6Address, mark: int) -> Way | None:
    """None if the packet would not be sent. Raises `OSError` if the kernel cannot be asked."""
    family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
    body = _ROUTE.pack(family, address.max_prefixlen)
    for kind, value in ((_RTA_DST, address.packed), (_RTA_MARK, _NUMBER.pack(mark))):
        body += _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(_HEADER.pack(_HEADER.size + len(body), _RTM_GETROUTE, _NLM_F_REQUEST, 1, 0) + body)
        answer = kernel.recv(_MAX_ANSWER)
    if _HEADER.unpack_from(answer)[1] != _RTM_NEWROUTE:
        return None
    found = dict(_attributes(answer[_HEADER.size + _ROUTE.size :]))
    interface = dict(socket.if_nameindex()).get(_NUMBER.unpack(found[_RTA_OIF])[0]) if _RTA_OIF in found else None
    if interface is None:
        return None
    return Way(interface, ip_address(found[_RTA_GATEWAY]) if _RTA_GATEWAY in found else None)


def _attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= _ATTRIBUTE.size:
        length, kind = _ATTRIBUTE.unpack_from(data)
        yield kind, data[_ATTRIBUTE.size : length]
        data = data[(max(length, _ATTRIBUTE.size) + 3) & ~3 :]
