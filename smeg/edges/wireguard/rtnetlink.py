"""Reads and changes the kernel's links, and their IPv6 addresses, routes and routing rules, by rtnetlink.

It only encodes requests and explains errors. `routes` decides which routes and rules there are. Source: rtnetlink(7),
linux/rtnetlink.h and linux/fib_rules.h.
"""

from __future__ import annotations

import errno
import struct
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, IPv6Interface, IPv6Network, ip_address
from pathlib import Path
from socket import AF_INET, AF_INET6, IPPROTO_TCP, NETLINK_ROUTE

from smeg.edges.wireguard.netlink import (
    APPEND,
    CHANGE,
    CREATE,
    DUMP,
    GET,
    U32,
    Attributes,
    Netlink,
    attribute,
    attributes,
    nested,
    nested_in,
    number_in,
    text_attribute,
    text_in,
)
from smeg.edges.wireguard.netlink_errors import GONE, device_gone, explained, ipv6_disabled
from smeg.edges.wireguard.policy_routing import PROTOCOL, RoutingRule
from smeg.model.device import MARK

_NEW_LINK, _DEL_LINK, _GET_LINK = 16, 17, 18
_LINK = struct.Struct("=BxHiII")
"""Family, type, index, flags, and the flags to change."""
_IFLA_IFNAME, _IFLA_MTU, _IFLA_LINKINFO, _IFLA_INFO_KIND = 3, 4, 18, 1
_IFF_UP = 1

_NEW_ADDRESS, _DEL_ADDRESS, _GET_ADDRESS = 20, 21, 22
_ADDRESS = struct.Struct("=BBBxI")
"""Family, prefix length, flags, and the index of the link."""
_IFA_ADDRESS = 1
_IFA_F_NODAD = 2

_NEW_ROUTE, _DEL_ROUTE, _GET_ROUTE = 24, 25, 26
_ROUTE = struct.Struct("=BBxxxBxB4x")
"""Family, prefix length, protocol, and type."""
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PRIORITY, _RTA_METRICS = 1, 4, 5, 6, 8
_RTA_TABLE, _RTA_MARK, _RTA_VIA, _RTA_ENCAP = 15, 16, 18, 22
_RTAX_MTU = 2
_UNICAST = 1

_NEW_RULE, _DEL_RULE, _GET_RULE = 32, 33, 34
_RULE = struct.Struct("=BxBBxxxBI")
"""Family, length of the source prefix, traffic class, action, and flags."""
_FRA_SRC, _FRA_GOTO, _FRA_PRIORITY, _FRA_FWMARK, _FRA_SUPPRESS_PREFIXLEN, _FRA_TABLE = 2, 4, 6, 10, 14, 15
_FRA_FWMASK, _FRA_PROTOCOL, _FRA_IP_PROTO, _FRA_SPORT_RANGE, _FRA_DPORT_RANGE = 16, 21, 22, 23, 24
_TO_TABLE, _GOTO, _NO_ACTION = 1, 2, 3
_INVERT = 2
_PORT_RANGE = struct.Struct("=HH")


@dataclass(frozen=True, slots=True)
class Link:
    """An interface as the kernel lists it."""

    index: int
    name: str
    kind: str
    """`wireguard`, `tun`, …; empty for hardware."""
    mtu: int
    up: bool


@dataclass(frozen=True, slots=True)
class KernelRoute:
    """An IPv6 route with smegmesh's protocol number."""

    table: int
    prefix: IPv6Network
    index: int
    """The index of its link."""
    metric: int
    mtu: int = 0
    """bytes; 0 for that of the link."""


@dataclass(frozen=True, slots=True)
class NextHop:
    index: int
    """The index of the link."""
    neighbour: IPv4Address | IPv6Address
    """The next router, or the destination itself if it is on the link."""
    mtu: int
    """bytes; 0 for that of the link."""


class RouteSocket:
    """An rtnetlink socket in the network namespace of the calling thread. For use from one thread. `close` has to be
    called. All methods raise `LocalError`. Those that add or remove something do nothing if that is done already."""

    def __init__(self) -> None:
        with explained("open a netlink socket", "the kernel"):
            self._netlink = Netlink(NETLINK_ROUTE)
            self._netlink.filter_dumps()

    def close(self) -> None:
        self._netlink.close()

    # Links.

    def find_link(self, name: str) -> Link | None:
        with explained("look for the interface", name, ignored=GONE):
            return self._read_link(_link(0) + text_attribute(_IFLA_IFNAME, name))
        return None

    def link(self, name: str) -> Link:
        """Raises `LocalError` with code `device-gone` if there is none of this name."""
        link = self.find_link(name)
        if link is None:
            raise device_gone(name)
        return link

    def link_at(self, index: int) -> Link:
        with explained("look for the interface", f"interface {index}"):
            return self._read_link(_link(index))

    def _read_link(self, query: bytes) -> Link:
        (answer,) = self._netlink.request(_GET_LINK, GET, query)
        (_, _, index, flags, _), found = _unpack(_LINK, answer)
        kind = text_in(nested_in(found, _IFLA_LINKINFO), _IFLA_INFO_KIND)
        return Link(index, text_in(found, _IFLA_IFNAME), kind, number_in(found, _IFLA_MTU), up=bool(flags & _IFF_UP))

    def create_link(self, name: str, kind: str) -> Link:
        """The new interface is down. The error code is `no-backend` if the kernel does not know the kind."""
        info = nested(_IFLA_LINKINFO, [text_attribute(_IFLA_INFO_KIND, kind)])
        with explained(f"make a {kind} interface", name, {errno.EOPNOTSUPP: "no-backend"}):
            self._netlink.request(_NEW_LINK, CREATE, _link(0) + text_attribute(_IFLA_IFNAME, name) + info)
        return self.link(name)

    def remove_link(self, index: int) -> None:
        """Its addresses and routes go with it."""
        with explained("remove", f"interface {index}", ignored=GONE):
            self._netlink.request(_DEL_LINK, CHANGE, _link(index))

    def bring_up(self, name: str, mtu: int) -> None:
        """Set the MTU in bytes, and bring the interface up."""
        link = self.link(name)
        if link.mtu != mtu:
            with explained("set the MTU", name):
                self._netlink.request(_NEW_LINK, CHANGE, _link(link.index) + _number(_IFLA_MTU, mtu))
        if not link.up:
            with explained("bring up the interface", name):
                self._netlink.request(_NEW_LINK, CHANGE, _link(link.index, _IFF_UP))

    # Addresses.

    def addresses(self, index: int) -> tuple[IPv6Interface, ...]:
        """The IPv6 addresses of an interface, sorted, without the link-local ones. Empty if it is gone."""
        addresses = []
        with explained("read the addresses", f"interface {index}", ignored=GONE):
            for answer in self._netlink.request(_GET_ADDRESS, DUMP, _ADDRESS.pack(AF_INET6, 0, 0, index)):
                (_, length, _, link), found = _unpack(_ADDRESS, answer)
                if link == index:
                    addresses.append(IPv6Interface((bytes(found[_IFA_ADDRESS]), length)))
        return tuple(sorted(address for address in addresses if not address.is_link_local))

    def add_address(self, link: Link, address: IPv6Interface) -> None:
        check_ipv6(link.name)
        codes = {errno.EACCES: "ipv6-disabled"}
        with explained(f"add the address {address}", link.name, codes, ignored=(errno.EEXIST,)):
            # A WireGuard link cannot answer duplicate address detection. Without it, the address is usable at once.
            self._netlink.request(_NEW_ADDRESS, CREATE, _address(link, address, _IFA_F_NODAD))

    def remove_address(self, link: Link, address: IPv6Interface) -> None:
        with explained(f"remove the address {address}", link.name, ignored=(errno.EADDRNOTAVAIL,)):
            self._netlink.request(_DEL_ADDRESS, CHANGE, _address(link, address, 0))

    # Routes.

    def routes(self) -> list[KernelRoute]:
        """smegmesh's routes of all interfaces and tables."""
        with explained("read the routes", "the kernel"):
            answers = self._netlink.request(_GET_ROUTE, DUMP, _ROUTE.pack(AF_INET6, 0, PROTOCOL, 0))
        routes = []
        for answer in answers:
            (_, length, protocol, _), found = _unpack(_ROUTE, answer)
            if protocol == PROTOCOL:
                prefix = IPv6Network((bytes(found.get(_RTA_DST, bytes(16))), length))
                table, index, metric = (number_in(found, kind) for kind in (_RTA_TABLE, _RTA_OIF, _RTA_PRIORITY))
                routes.append(KernelRoute(table, prefix, index, metric, _mtu(found)))
        return routes

    def add_route(self, route: KernelRoute, interface: str) -> None:
        """`interface` is the name for error messages."""
        mtu = nested(_RTA_METRICS, [_number(_RTAX_MTU, route.mtu)]) if route.mtu else b""
        with explained(f"add the route {route.prefix}", interface, ignored=(errno.EEXIST,)):
            self._netlink.request(_NEW_ROUTE, APPEND, _route(route, _UNICAST) + mtu)

    def remove_route(self, route: KernelRoute) -> None:
        with explained(f"remove the route {route.prefix}", "the kernel", ignored=(errno.ESRCH, errno.ENODEV)):
            self._netlink.request(_DEL_ROUTE, CHANGE, _route(route, 0))

    def next_hop(self, address: IPv4Address | IPv6Address) -> NextHop | None:
        """Where WireGuard's own packets to an address go. None if the route leads to this host itself, to several
        hosts, or into an encapsulation. Raises `LocalError` if there is no route."""
        query = _ROUTE.pack(AF_INET if address.version == 4 else AF_INET6, address.max_prefixlen, 0, 0)
        query += attribute(_RTA_DST, address.packed) + _number(_RTA_MARK, MARK)
        with explained("find the route", str(address)):
            (answer,) = self._netlink.request(_GET_ROUTE, GET, query)
        (*_, kind), found = _unpack(_ROUTE, answer)
        if kind != _UNICAST or _RTA_OIF not in found or found.keys() & {_RTA_VIA, _RTA_ENCAP}:
            return None
        neighbour = ip_address(bytes(found[_RTA_GATEWAY])) if _RTA_GATEWAY in found else address
        return NextHop(number_in(found, _RTA_OIF), neighbour, _mtu(found))

    # Routing rules.

    def rules(self) -> list[RoutingRule] | None:
        """smegmesh's routing rules. None if the kernel has no policy routing."""
        with explained("read the rules", "the kernel", ignored=(errno.EAFNOSUPPORT, errno.EOPNOTSUPP)):
            answers = self._netlink.request(_GET_RULE, DUMP, _RULE.pack(AF_INET6, 0, 0, 0, 0))
            return [rule for rule in map(_read_rule, answers) if rule is not None]
        return None

    def add_rule(self, rule: RoutingRule) -> None:
        with explained(f"add the rule {rule.priority}", "policy routing", ignored=(errno.EEXIST,)):
            self._netlink.request(_NEW_RULE, CREATE, _rule(rule))

    def remove_rule(self, rule: RoutingRule) -> None:
        with explained(f"remove the rule {rule.priority}", "policy routing", ignored=(errno.ENOENT,)):
            self._netlink.request(_DEL_RULE, CHANGE, _rule(rule))


def check_ipv6(name: str) -> None:
    """Raises `LocalError` with code `ipv6-disabled`."""
    path = Path("/proc/sys/net/ipv6/conf", name, "disable_ipv6")
    try:
        disabled = path.read_text().strip() != "0"
    except FileNotFoundError:
        disabled = not Path("/proc/sys/net/ipv6").exists()
    if disabled:
        raise ipv6_disabled(name)


def _unpack(header: struct.Struct, message: memoryview) -> tuple[tuple[int, ...], Attributes]:
    """The fields in the header of a message, and its attributes."""
    return header.unpack_from(message), dict(attributes(message[header.size :]))


def _number(kind: int, value: int) -> bytes:
    return attribute(kind, U32.pack(value))


def _link(index: int, flags: int = 0) -> bytes:
    return _LINK.pack(0, 0, index, flags, flags)


def _address(link: Link, address: IPv6Interface, flags: int) -> bytes:
    header = _ADDRESS.pack(AF_INET6, address.network.prefixlen, flags, link.index)
    return header + attribute(_IFA_ADDRESS, address.ip.packed)


def _route(route: KernelRoute, kind: int) -> bytes:
    return (
        _ROUTE.pack(AF_INET6, route.prefix.prefixlen, PROTOCOL, kind)
        + attribute(_RTA_DST, route.prefix.network_address.packed)
        + _number(_RTA_TABLE, route.table)
        + _number(_RTA_OIF, route.index)
        + _number(_RTA_PRIORITY, route.metric)
    )


def _mtu(route: Attributes) -> int:
    return number_in(nested_in(route, _RTA_METRICS), _RTAX_MTU)


def _rule(rule: RoutingRule) -> bytes:
    source, _, length = rule.source.partition("/")
    action = _TO_TABLE if rule.table else _GOTO if rule.goto else _NO_ACTION
    message = _RULE.pack(AF_INET6, int(length or 0), rule.tos, action, _INVERT if rule.unmarked else 0)
    message += _number(_FRA_PRIORITY, rule.priority) + attribute(_FRA_PROTOCOL, bytes((PROTOCOL,)))
    if rule.table:
        message += _number(_FRA_TABLE, rule.table)
    if rule.goto:
        message += _number(_FRA_GOTO, rule.goto)
    if source:
        message += attribute(_FRA_SRC, IPv6Address(source).packed)
    if rule.suppress:
        message += _number(_FRA_SUPPRESS_PREFIXLEN, 0)
    if mark := MARK if rule.unmarked else rule.mark:
        message += _number(_FRA_FWMARK, mark) + _number(_FRA_FWMASK, 0xFFFFFFFF)
    for kind, port in ((_FRA_SPORT_RANGE, rule.source_port), (_FRA_DPORT_RANGE, rule.destination_port)):
        if port:
            message += attribute(kind, _PORT_RANGE.pack(port, port)) + attribute(_FRA_IP_PROTO, bytes((IPPROTO_TCP,)))
    return message


def _read_rule(message: memoryview) -> RoutingRule | None:
    """None for a rule of another program."""
    (_, length, tos, action, flags), found = _unpack(_RULE, message)
    if number_in(found, _FRA_PROTOCOL) != PROTOCOL:
        return None
    mark, inverted = number_in(found, _FRA_FWMARK), bool(flags & _INVERT)
    return RoutingRule(
        priority=number_in(found, _FRA_PRIORITY),
        table=number_in(found, _FRA_TABLE) if action == _TO_TABLE else 0,
        source=f"{IPv6Address(bytes(found[_FRA_SRC]))}/{length}" if _FRA_SRC in found else "",
        suppress=_FRA_SUPPRESS_PREFIXLEN in found and number_in(found, _FRA_SUPPRESS_PREFIXLEN) == 0,
        unmarked=inverted and mark == MARK,
        mark=0 if inverted else mark,
        source_port=_PORT_RANGE.unpack(found.get(_FRA_SPORT_RANGE, bytes(4)))[0],
        destination_port=_PORT_RANGE.unpack(found.get(_FRA_DPORT_RANGE, bytes(4)))[0],
        goto=number_in(found, _FRA_GOTO),
        tos=tos,
    )
