"""Reads and changes the kernel's links, and their IPv6 addresses, routes and routing rules, by rtnetlink.

This file only makes requests and explains errors. `routes` decides which routes and rules there are. pyroute2 encodes
and decodes the messages.
"""

from __future__ import annotations

import errno
import os
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, IPv6Interface, IPv6Network, ip_address
from pathlib import Path
from socket import AF_INET, AF_INET6, IPPROTO_TCP, NETLINK_ROUTE

from pyroute2.netlink import nlmsg, rtnl
from pyroute2.netlink.exceptions import NetlinkDecodeError
from pyroute2.netlink.rtnl.fibmsg import FR_ACT_GOTO, FR_ACT_NOP, FR_ACT_TO_TBL, fibmsg
from pyroute2.netlink.rtnl.ifaddrmsg import IFA_F_NODAD, ifaddrmsg
from pyroute2.netlink.rtnl.ifinfmsg import IFF_UP, ifinfmsg
from pyroute2.netlink.rtnl.rtmsg import rtmsg

from smeg.edges.system.host_routes import PROTOCOL
from smeg.edges.wireguard.netlink import APPEND, CHANGE, CREATE, DUMP, GET, HEADER_BYTES, Netlink
from smeg.edges.wireguard.netlink_errors import GONE, device_gone, explained, ipv6_disabled
from smeg.model.device import DIRECT_MARK

_UNICAST = rtnl.rt_type["unicast"]
_FIB_RULE_INVERT = 2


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


@dataclass(frozen=True, slots=True, order=True)
class RoutingRule:
    """A rule of smegmesh, as `ip -6 rule` lists it."""

    priority: int
    table: int = 0
    """The table to look up; 0 for none."""
    source: str = ""
    """The source prefix of the packets."""
    suppress: bool = False
    """Whether to ignore a default route in the table."""
    unmarked: bool = False
    """Whether the rule applies only to packets without the firewall mark."""
    mark: int = 0
    """The firewall mark of the packets; 0 for any."""
    source_port: int = 0
    """The TCP source port; 0 for any."""
    destination_port: int = 0
    goto: int = 0
    """The priority of the rule to continue with; 0 for the next rule."""
    tos: int = 0
    """The traffic class of the packets; 0 for any."""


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

    def _request(self, kind: int, flags: int, message: nlmsg) -> list[nlmsg]:
        """The messages of the answer, which have the same class as the request. Raises `OSError`."""
        message.encode()
        encoded = self._netlink.request(kind, flags, bytes(message.data[HEADER_BYTES:]))
        answers = [type(message)(bytes(data)) for data in encoded]
        try:
            for answer in answers:
                answer.decode()
        except NetlinkDecodeError as error:
            raise OSError(errno.EBADMSG, str(error)) from error
        return answers

    # Links.

    def find_link(self, name: str) -> Link | None:
        with explained("look for the interface", name, ignored=GONE):
            return self._read_link(_message(ifinfmsg, IFLA_IFNAME=name))
        return None

    def link(self, name: str) -> Link:
        """Raises `LocalError` with code `device-gone` if there is none of this name."""
        link = self.find_link(name)
        if link is None:
            raise device_gone(name)
        return link

    def link_at(self, index: int) -> Link:
        with explained("look for the interface", f"interface {index}"):
            return self._read_link(_message(ifinfmsg, index=index))

    def _read_link(self, query: nlmsg) -> Link:
        (link,) = self._request(rtnl.RTM_GETLINK, GET, query)
        # pyroute2 returns bytes for a name that is not UTF-8.
        name, kind = os.fsdecode(link.get("ifname")), link.get(("linkinfo", "kind"), "")
        return Link(link["index"], name, kind, link.get("mtu"), up=bool(link["flags"] & IFF_UP))

    def create_link(self, name: str, kind: str) -> Link:
        """The new interface is down. The error code is `no-backend` if the kernel does not know the kind."""
        link = _message(ifinfmsg, IFLA_IFNAME=name, IFLA_LINKINFO={"attrs": [("IFLA_INFO_KIND", kind)]})
        with explained(f"make a {kind} interface", name, {errno.EOPNOTSUPP: "no-backend"}):
            self._request(rtnl.RTM_NEWLINK, CREATE, link)
        return self.link(name)

    def remove_link(self, index: int) -> None:
        """Its addresses and routes go with it."""
        with explained("remove", f"interface {index}", ignored=GONE):
            self._request(rtnl.RTM_DELLINK, CHANGE, _message(ifinfmsg, index=index))

    def bring_up(self, name: str, mtu: int) -> None:
        """Set the MTU in bytes, and bring the interface up."""
        link = self.link(name)
        if link.mtu != mtu:
            with explained("set the MTU", name):
                self._request(rtnl.RTM_NEWLINK, CHANGE, _message(ifinfmsg, index=link.index, IFLA_MTU=mtu))
        if not link.up:
            with explained("bring up the interface", name):
                self._request(
                    rtnl.RTM_NEWLINK, CHANGE, _message(ifinfmsg, index=link.index, flags=IFF_UP, change=IFF_UP)
                )

    # Addresses.

    def addresses(self, index: int) -> tuple[IPv6Interface, ...]:
        """The IPv6 addresses of an interface, sorted, without the link-local ones. Empty if it is gone."""
        addresses = []
        with explained("read the addresses", f"interface {index}", ignored=GONE):
            for answer in self._request(rtnl.RTM_GETADDR, DUMP, _message(ifaddrmsg, family=AF_INET6, index=index)):
                if answer["index"] == index:
                    addresses.append(IPv6Interface((answer.get("address"), answer["prefixlen"])))
        return tuple(sorted(address for address in addresses if not address.is_link_local))

    def add_address(self, link: Link, address: IPv6Interface) -> None:
        check_ipv6(link.name)
        codes = {errno.EACCES: "ipv6-disabled"}
        with explained(f"add the address {address}", link.name, codes, ignored=(errno.EEXIST,)):
            # A WireGuard link cannot answer duplicate address detection. Without it, the address is usable at once.
            self._request(rtnl.RTM_NEWADDR, CREATE, _address(link, address, IFA_F_NODAD))

    def remove_address(self, link: Link, address: IPv6Interface) -> None:
        with explained(f"remove the address {address}", link.name, ignored=(errno.EADDRNOTAVAIL,)):
            self._request(rtnl.RTM_DELADDR, CHANGE, _address(link, address, 0))

    # Routes.

    def routes(self) -> list[KernelRoute]:
        """smegmesh's routes of all interfaces and tables. The kernel leaves out the others, of which a router may have
        a million."""
        with explained("read the routes", "the kernel"):
            answers = self._request(rtnl.RTM_GETROUTE, DUMP, _message(rtmsg, family=AF_INET6, proto=PROTOCOL))
        return [_read_route(answer) for answer in answers if answer["proto"] == PROTOCOL]

    def add_route(self, route: KernelRoute, interface: str) -> None:
        """`interface` is the name for error messages."""
        metrics = {"attrs": [("RTAX_MTU", route.mtu)]} if route.mtu else None
        with explained(f"add the route {route.prefix}", interface, ignored=(errno.EEXIST,)):
            self._request(rtnl.RTM_NEWROUTE, APPEND, _route(route, type=_UNICAST, RTA_METRICS=metrics))

    def remove_route(self, route: KernelRoute) -> None:
        with explained(f"remove the route {route.prefix}", "the kernel", ignored=(errno.ESRCH, errno.ENODEV)):
            self._request(rtnl.RTM_DELROUTE, CHANGE, _route(route))

    def next_hop(self, address: IPv4Address | IPv6Address) -> NextHop | None:
        """Where WireGuard's own packets to an address go. None if the route leads to this host itself, to several
        hosts, or into an encapsulation. Raises `LocalError` if there is no route."""
        family = AF_INET if address.version == 4 else AF_INET6
        without_zone = str(address).partition("%")[0]
        query = _message(
            rtmsg, family=family, dst_len=address.max_prefixlen, RTA_DST=without_zone, RTA_MARK=DIRECT_MARK
        )
        with explained("find the route", str(address)):
            (route,) = self._request(rtnl.RTM_GETROUTE, GET, query)
        if route["type"] != _UNICAST or not route.get("oif") or route.get("via") or route.get("encap_type"):
            return None
        neighbour = ip_address(route.get("gateway", address))
        return NextHop(route.get("oif"), neighbour, route.get(("metrics", "mtu"), 0))

    # Routing rules.

    def rules(self) -> list[RoutingRule] | None:
        """smegmesh's routing rules. None if the kernel has no policy routing."""
        with explained("read the rules", "the kernel", ignored=(errno.EAFNOSUPPORT, errno.EOPNOTSUPP)):
            answers = self._request(rtnl.RTM_GETRULE, DUMP, _message(fibmsg, family=AF_INET6))
            return [_read_rule(answer) for answer in answers if answer.get("protocol") == PROTOCOL]
        return None

    def add_rule(self, rule: RoutingRule) -> None:
        with explained(f"add the rule {rule.priority}", "policy routing", ignored=(errno.EEXIST,)):
            self._request(rtnl.RTM_NEWRULE, CREATE, _rule(rule))

    def remove_rule(self, rule: RoutingRule) -> None:
        with explained(f"remove the rule {rule.priority}", "policy routing", ignored=(errno.ENOENT,)):
            self._request(rtnl.RTM_DELRULE, CHANGE, _rule(rule))


def check_ipv6(name: str) -> None:
    """Raises `LocalError` with code `ipv6-disabled`."""
    path = Path("/proc/sys/net/ipv6/conf", name, "disable_ipv6")
    try:
        disabled = path.read_text().strip() != "0"
    except FileNotFoundError:
        disabled = not Path("/proc/sys/net/ipv6").exists()
    if disabled:
        raise ipv6_disabled(name)


def _message(message_class: type[nlmsg], **values: object) -> nlmsg:
    """Names in lower case are fields of the header, the others are attributes. Attributes that are None are left
    out."""
    message = message_class()
    message.update({name: value for name, value in values.items() if name.islower()})
    message["attrs"] = [(name, value) for name, value in values.items() if name.isupper() and value is not None]
    return message


def _address(link: Link, address: IPv6Interface, flags: int) -> nlmsg:
    length = address.network.prefixlen
    return _message(
        ifaddrmsg, family=AF_INET6, prefixlen=length, flags=flags, index=link.index, IFA_ADDRESS=str(address.ip)
    )


def _route(route: KernelRoute, **more: object) -> nlmsg:
    return _message(
        rtmsg,
        family=AF_INET6,
        dst_len=route.prefix.prefixlen,
        proto=PROTOCOL,
        RTA_DST=str(route.prefix.network_address),
        RTA_TABLE=route.table,
        RTA_OIF=route.index,
        RTA_PRIORITY=route.metric,
        **more,
    )


def _read_route(route: nlmsg) -> KernelRoute:
    prefix = IPv6Network((route.get("dst", "::"), route["dst_len"]))
    return KernelRoute(
        route.get("table"), prefix, route.get("oif", 0), route.get("priority", 0), route.get(("metrics", "mtu"), 0)
    )


def _rule(rule: RoutingRule) -> nlmsg:
    source, _, length = rule.source.partition("/")
    mark = DIRECT_MARK if rule.unmarked else rule.mark
    action = FR_ACT_NOP
    if rule.table:
        action = FR_ACT_TO_TBL
    elif rule.goto:
        action = FR_ACT_GOTO
    return _message(
        fibmsg,
        family=AF_INET6,
        src_len=int(length or 0),
        tos=rule.tos,
        action=action,
        flags=_FIB_RULE_INVERT if rule.unmarked else 0,
        FRA_PRIORITY=rule.priority,
        FRA_PROTOCOL=PROTOCOL,
        FRA_TABLE=rule.table or None,
        FRA_GOTO=rule.goto or None,
        FRA_SRC=source or None,
        FRA_SUPPRESS_PREFIXLEN=0 if rule.suppress else None,
        FRA_FWMARK=mark or None,
        FRA_FWMASK=0xFFFFFFFF if mark else None,
        FRA_IP_PROTO=IPPROTO_TCP if rule.source_port or rule.destination_port else None,
        FRA_SPORT_RANGE=_port_range(rule.source_port),
        FRA_DPORT_RANGE=_port_range(rule.destination_port),
    )


def _port_range(port: int) -> str | None:
    return f"{port}:{port}" if port else None


def _read_rule(rule: nlmsg) -> RoutingRule:
    mark = rule.get("fwmark", 0)
    inverted = bool(rule["flags"] & _FIB_RULE_INVERT)
    return RoutingRule(
        priority=rule.get("priority", 0),
        table=rule.get("table") if rule["action"] == FR_ACT_TO_TBL else 0,
        source=f"{IPv6Address(rule.get('src'))}/{rule['src_len']}" if rule.get("src") else "",
        suppress=rule.get("suppress_prefixlen") == 0,
        unmarked=inverted and mark == DIRECT_MARK,
        mark=0 if inverted else mark,
        source_port=int(rule.get("sport_range", "0:0").partition(":")[0]),
        destination_port=int(rule.get("dport_range", "0:0").partition(":")[0]),
        goto=rule.get("goto", 0),
        tos=rule["tos"],
    )
