"""Subscribes to netlink notifications about this host's links, addresses, routes, routing rules and nftables rules.

Classic BPF filters drop irrelevant notifications in the kernel, such as the constant route churn of a BGP router.
"""

import socket
import struct
from collections.abc import Sequence
from contextlib import suppress

from smeg.edges.netlink.requests import GET, NETLINK_NETFILTER
from smeg.edges.system.shortages import suppress_unless_shortage
from smeg.edges.system.sockets import (
    JUMP_IF_EQUAL,
    LOAD_BYTE,
    LOAD_TWO_BYTES,
    RETURN_LENGTH,
    Instruction,
    attach_filter,
    closed_on_error,
    discard_waiting,
)
from smeg.model.host_setup.kernel_routing import PROTOCOL

# From linux/rtnetlink.h.
_RTM_NEWLINK = 16
_RTM_DELLINK = 17
_RTM_NEWADDR = 20
_RTM_DELADDR = 21
_RTM_NEWROUTE = 24
_RTM_DELROUTE = 25
_RTM_NEWRULE = 32
_RTM_DELRULE = 33
_RTM_NEWNETCONF = 80
_RTMGRP_LINK = 1 << 0
_RTMGRP_IPV4_IFADDR = 1 << 4
_RTMGRP_IPV6_IFADDR = 1 << 8
_RTMGRP_IPV4_ROUTE = 1 << 6
_RTMGRP_IPV6_ROUTE = 1 << 10
_RTMGRP_IPV4_RULE = 1 << 7
_RTMGRP_IPV6_RULE = 1 << 18
_RTMGRP_IPV4_NETCONF = 1 << 23
_RTMGRP_IPV6_NETCONF = 1 << 24
_ADDRESS_GROUPS = _RTMGRP_IPV4_IFADDR | _RTMGRP_IPV6_IFADDR
_IPV4_ROUTE_GROUPS = _RTMGRP_LINK | _RTMGRP_IPV4_IFADDR | _RTMGRP_IPV4_ROUTE
_RULE_AND_NETCONF_GROUPS = _RTMGRP_IPV4_RULE | _RTMGRP_IPV6_RULE | _RTMGRP_IPV4_NETCONF | _RTMGRP_IPV6_NETCONF
_ROUTE_GROUPS = _RTMGRP_LINK | _ADDRESS_GROUPS | _RTMGRP_IPV4_ROUTE | _RTMGRP_IPV6_ROUTE | _RULE_AND_NETCONF_GROUPS
_NFTABLES_GROUP = 1 << 6
_NFT_MSG_GETGEN = 10 << 8 | 16
_NFT_MSG_NEWGEN = 10 << 8 | 15
"""From linux/netfilter/nf_tables.h. Each change of the rules ends with a new generation number."""
_NLMSG_TYPE_OFFSET = 4
_PREFIX_LENGTH_OFFSET = 17
_PROTOCOL_OFFSET = 21
"""The positions of the prefix length and of the protocol in a message about a route."""
_ROUTE_HEAD_BYTES = 128
"""Only this much of a route message is read. It includes the table and the destination."""
_MAX_ROUTE_CHANGES = 1024
_ACCEPT = (RETURN_LENGTH, 0, 0, 0xFFFFFFFF)
_ACCEPT_ONE_BYTE = (RETURN_LENGTH, 0, 0, 1)
_DROP = (RETURN_LENGTH, 0, 0, 0)


class _NetlinkWatch:
    """A set of subscriptions. One that this kernel or sandbox refuses (None) is ignored, so only the owner's timer
    finds its changes. During a shortage of descriptors or memory, the constructors raise `OSError`."""

    def __init__(self, *sockets: socket.socket | None) -> None:
        self._sockets = [sock for sock in sockets if sock is not None]

    @property
    def descriptors(self) -> tuple[int, ...]:
        return tuple(sock.fileno() for sock in self._sockets)

    def take_changed(self) -> bool:
        """Drain the notifications, and return whether there were any."""
        changed = [discard_waiting(sock) for sock in self._sockets]  # A list, so that `any` skips no socket.
        return any(changed)

    def close(self) -> None:
        for sock in self._sockets:
            sock.close()
        self._sockets.clear()


class AddressWatch(_NetlinkWatch):
    """Notices when this host gets or loses an IP address or a default route. It also notices changes of links, which
    remove IPv4 routes without a notification. Needs no privilege."""

    def __init__(self) -> None:
        program = _bpf_for_types(_RTM_NEWLINK, _RTM_DELLINK, _RTM_NEWADDR, _RTM_DELADDR, routes=True)
        super().__init__(_subscribe(socket.NETLINK_ROUTE, _ROUTE_GROUPS, program))


class HostWatch(_NetlinkWatch):
    """Notices changes that may break the meshes' setup: an address, default route or routing rule was added or removed;
    one of smegmesh's routes was removed; or an interface, its carrier, a bridge's ports, forwarding or
    `rp_filter` changed."""

    def __init__(self) -> None:
        links = (_RTM_NEWLINK, _RTM_DELLINK, _RTM_NEWADDR, _RTM_DELADDR)
        routes = _bpf_for_types(*links, _RTM_NEWRULE, _RTM_DELRULE, _RTM_NEWNETCONF, routes=True)
        super().__init__(_subscribe(socket.NETLINK_ROUTE, _ROUTE_GROUPS, routes))


class NftablesWatch(_NetlinkWatch):
    """Notices each transaction that changes nftables."""

    def __init__(self) -> None:
        super().__init__(_subscribe(NETLINK_NETFILTER, _NFTABLES_GROUP, _bpf_for_types(_NFT_MSG_NEWGEN)))


class RouteWatch(_NetlinkWatch):
    """Receives every added and removed route."""

    def __init__(self) -> None:
        super().__init__(_subscribe(socket.NETLINK_ROUTE, _ROUTE_GROUPS, _bpf_for_types(_RTM_NEWROUTE, _RTM_DELROUTE)))

    def take_changes(self) -> list[memoryview] | None:
        """The notifications since the last call. None if there were too many, so that some are lost."""
        if not self._sockets:
            return []
        (sock,) = self._sockets
        changes: list[memoryview] = []
        while len(changes) < _MAX_ROUTE_CHANGES:
            try:
                changes.append(memoryview(sock.recv(_ROUTE_HEAD_BYTES)))
            except BlockingIOError:
                return changes
            except OSError:
                break  # The kernel's queue has overflowed.
        discard_waiting(sock)
        return None


class Ipv4RouteWatch(_NetlinkWatch):
    """Notices changes of IPv4 routes, and of links and addresses, which remove routes without a notification."""

    def __init__(self) -> None:
        super().__init__(_subscribe(socket.NETLINK_ROUTE, _IPV4_ROUTE_GROUPS, [_ACCEPT_ONE_BYTE]))


def nftables_generation() -> int:
    """The generation id of the nftables ruleset; 0 if it cannot be read."""
    with suppress(OSError, struct.error), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as sock:
        sock.settimeout(1.0)
        # struct nlmsghdr (length, type, flags, sequence, port), and an empty struct nfgenmsg.
        sock.sendto(struct.pack("=IHHIIBBH", 20, _NFT_MSG_GETGEN, GET, 1, 0, 0, 0, 0), (0, 0))
        response = sock.recv(4096)
        if struct.unpack_from("=H", response, _NLMSG_TYPE_OFFSET) == (_NFT_MSG_NEWGEN,):
            # The generation comes after the netlink header, the netfilter header and the header of the attribute.
            return int(struct.unpack_from("!I", response, 16 + 4 + 4)[0])
    return 0


def _subscribe(protocol: int, groups: int, program: Sequence[Instruction]) -> socket.socket | None:
    with suppress_unless_shortage():
        sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
        with closed_on_error(sock):
            attach_filter(sock, program)
            sock.bind((0, groups))
        return sock
    return None


def _bpf_for_types(*types: int, routes: bool = False) -> list[Instruction]:
    """A BPF program that accepts messages of these types. With `routes` it also accepts those about default routes, and
    about the removal of smegmesh's own routes."""
    # BPF loads the type in network byte order, but netlink uses host byte order.
    # A jump is (opcode, instructions to skip if true, instructions to skip if false, operand).
    route_checks = [
        (JUMP_IF_EQUAL, 3, 0, socket.htons(_RTM_NEWROUTE)),  # If true, go to the prefix length.
        (JUMP_IF_EQUAL, 0, 4, socket.htons(_RTM_DELROUTE)),  # If false, go to `_DROP`.
        (LOAD_BYTE, 0, 0, _PROTOCOL_OFFSET),
        (JUMP_IF_EQUAL, 3, 0, PROTOCOL),  # If true, go to `_ACCEPT`.
        (LOAD_BYTE, 0, 0, _PREFIX_LENGTH_OFFSET),
        (JUMP_IF_EQUAL, 1, 0, 0),  # If true, go to `_ACCEPT`.
    ]
    checks = [*route_checks, _DROP] if routes else [_DROP]
    for kind in reversed(types):
        checks.insert(0, (JUMP_IF_EQUAL, len(checks), 0, socket.htons(kind)))  # If true, go to `_ACCEPT`.
    return [(LOAD_TWO_BYTES, 0, 0, _NLMSG_TYPE_OFFSET), *checks, _ACCEPT]
