"""Probes neighbours by ARP (RFC 826) and neighbour discovery (RFC 4861), as the `Lan` of `actors/host/lan_monitor.py`.

The probes need the capability NET_RAW. They are what the kernel itself sends to resolve an address, so firewalls that
let a host use its LAN let them pass.
"""

import fcntl
import os
import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv6Address

from actors.host.lan_monitor import FORWARDED_SETS, Neighbour
from smeg.edges.netlink.nftables_objects import set_addresses
from smeg.edges.netlink.route_lookup import look_up
from smeg.edges.system.sockets import (
    JUMP_IF_EQUAL,
    LOAD_TWO_BYTES,
    RETURN_LENGTH,
    accept_only_icmp6_type,
    attach_filter,
    closed_on_error,
    underlay_socket,
)
from smeg.model.host_setup.kernel_routing import Address, Packet
from smeg.model.tunnels.interface import DIRECT_MARK

_MAX_ANSWERS = 1024
"""The most packets that are read from a socket at once."""

_ETH_P_IP = 0x0800
_ETH_P_ARP = 0x0806
_ARPHRD_ETHER = 1
_BROADCAST = b"\xff" * 6
_ARP = struct.Struct("!HHBBH6s4s6s4s")
"""The types and lengths of the addresses, the operation, and the two addresses of the sender and of the target."""
_ARP_REQUEST = 1
_ARP_REPLY = 2
_ONLY_ARP_REPLIES = (
    (LOAD_TWO_BYTES, 0, 0, 6),  # The operation.
    (JUMP_IF_EQUAL, 0, 1, _ARP_REPLY),
    (RETURN_LENGTH, 0, 0, _ARP.size),
    (RETURN_LENGTH, 0, 0, 0),
)

_NEIGHBOUR_MESSAGE = struct.Struct("!B7x16s")
"""The type and the target address. The kernel fills in the checksum."""
_SOLICITATION = 135
_ADVERTISEMENT = 136
_SOURCE_LINK_ADDRESS_OPTION = bytes([1, 1])
_SOLICITED_NODES = IPv6Address("ff02::1:ff00:0").packed[:13]
_ON_LINK_HOP_LIMIT = 255
_PKTINFO = struct.Struct("=16xI")
"""`in6_pktinfo`, with the index of the interface."""

# From netdevice(7).
_SIOCGIFFLAGS = 0x8913
_SIOCGIFHWADDR = 0x8927
_IFF_NOARP = 0x80


class NeighbourProbes:
    """`report` is called once with each distinct error. The owner must call `close`."""

    def __init__(self, report: Callable[[str], None]) -> None:
        self._report = report
        self._reported: set[str] = set()
        self._arp: socket.socket | None = None
        self._icmp6: socket.socket | None = None

    def forwarded(self, family: int) -> list[Address]:
        with self._reporting("read the forwarded destinations from nftables"):
            return sorted(set_addresses(FORWARDED_SETS[family]), key=int)
        return []  # type: ignore[unreachable]  # `_reporting` swallows errors.

    def next_hop(self, address: Address) -> Neighbour | None:
        with self._reporting("look up a route"):
            route = look_up(Packet(address, port=0, mark=DIRECT_MARK))
            if route.kind == "unicast" and route.interface and _link_address(route.interface) is not None:
                return Neighbour(route.interface, route.gateway or address)
        return None

    def probe(self, neighbour: Neighbour) -> bool:
        with self._reporting("send a probe"):
            own = _link_address(neighbour.interface)
            if own is None:
                return False
            if isinstance(neighbour.address, IPv6Address):
                self._solicit(neighbour, own)
                return True
            return self._request_by_arp(neighbour, own)
        return False  # type: ignore[unreachable]

    def take_answers(self) -> set[Neighbour]:
        answers = set()
        for sock, read in ((self._arp, _read_arp_reply), (self._icmp6, _read_advertisement)):
            if sock is None:
                continue
            for _ in range(_MAX_ANSWERS):
                try:
                    answers.add(read(sock))
                except BlockingIOError:
                    break
                except OSError, struct.error:
                    continue  # The packet is too short, or its interface is gone.
        return answers

    def close(self) -> None:
        for sock in filter(None, (self._arp, self._icmp6)):
            sock.close()
        self._arp = self._icmp6 = None

    def _request_by_arp(self, neighbour: Neighbour, own: bytes) -> bool:
        source = _ipv4_source(neighbour)
        if source is None:
            return False
        sender = (own, source.packed)
        target = (bytes(6), neighbour.address.packed)
        request = _ARP.pack(_ARPHRD_ETHER, _ETH_P_IP, len(own), len(source.packed), _ARP_REQUEST, *sender, *target)
        self._arp = self._arp or _open_arp()
        self._arp.sendto(request, (neighbour.interface, _ETH_P_ARP, 0, 0, _BROADCAST))
        return True

    def _solicit(self, neighbour: Neighbour, own: bytes) -> None:
        target = neighbour.address.packed
        solicitation = _NEIGHBOUR_MESSAGE.pack(_SOLICITATION, target) + _SOURCE_LINK_ADDRESS_OPTION + own
        group = IPv6Address(_SOLICITED_NODES + target[len(_SOLICITED_NODES) :])
        self._icmp6 = self._icmp6 or _open_icmp6()
        self._icmp6.sendto(solicitation, (str(group), 0, 0, socket.if_nametoindex(neighbour.interface)))

    @contextmanager
    def _reporting(self, action: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            message = f"cannot {action}: {error.strerror or error}"
            if message not in self._reported:
                self._reported.add(message)
                self._report(message)


def _open_arp() -> socket.socket:
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, socket.htons(_ETH_P_ARP))
    with closed_on_error(sock):
        attach_filter(sock, _ONLY_ARP_REPLIES)
    return sock


def _open_icmp6() -> socket.socket:
    sock = underlay_socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMPV6)
    with closed_on_error(sock):
        accept_only_icmp6_type(sock, _ADVERTISEMENT)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, _ON_LINK_HOP_LIMIT)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    return sock


def _read_arp_reply(sock: socket.socket) -> Neighbour:
    reply, (interface, *_) = sock.recvfrom(_ARP.size)
    *_, sender, _target_link_address, _target = _ARP.unpack(reply)
    return Neighbour(interface, IPv4Address(sender))


def _read_advertisement(sock: socket.socket) -> Neighbour:
    advertisement, ancillary, _flags, _sender = sock.recvmsg(_NEIGHBOUR_MESSAGE.size, socket.CMSG_SPACE(_PKTINFO.size))
    _type, target = _NEIGHBOUR_MESSAGE.unpack(advertisement)
    (index,) = _PKTINFO.unpack(b"".join(data for _level, _kind, data in ancillary))
    return Neighbour(socket.if_indextoname(index), IPv6Address(target))


def _ipv4_source(neighbour: Neighbour) -> Address | None:
    """This host's address towards a neighbour. Hosts with a reverse path filter answer no other."""
    return look_up(Packet(neighbour.address, port=0, mark=DIRECT_MARK)).source


def _link_address(interface: str) -> bytes | None:
    """The MAC address of an interface; None unless it is an Ethernet or Wi-Fi interface that uses ARP."""
    request = struct.pack("256s", os.fsencode(interface))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        (flags,) = struct.unpack_from("=16xH", fcntl.ioctl(sock, _SIOCGIFFLAGS, request))
        kind, address = struct.unpack_from("=16xH6s", fcntl.ioctl(sock, _SIOCGIFHWADDR, request))
    uses_arp = kind == _ARPHRD_ETHER and not flags & _IFF_NOARP
    return bytes(address) if uses_arp else None
