"""Reads and changes links, addresses, routes and policy routing rules over rtnetlink.

`route_messages.py` encodes and decodes the messages. A `family` argument is an IP version, 4 or 6.
"""

import errno
import os
from ipaddress import IPv4Interface, IPv6Interface, ip_address
from socket import NETLINK_ROUTE

from msgspec import Struct
from pyroute2.netlink import nlmsg, rtnl
from pyroute2.netlink.exceptions import NetlinkDecodeError
from pyroute2.netlink.rtnl.fibmsg import fibmsg
from pyroute2.netlink.rtnl.ifaddrmsg import ifaddrmsg
from pyroute2.netlink.rtnl.ifinfmsg import IFF_NOARP, IFF_UP, ifinfmsg
from pyroute2.netlink.rtnl.rtmsg import rtmsg

from smeg.edges.netlink.requests import APPEND, CHANGE, CREATE, DUMP, GET, HEADER_BYTES, Netlink
from smeg.edges.netlink.route_decoding import FAMILIES
from smeg.edges.wireguard import route_messages as codec
from smeg.edges.wireguard.errors import GONE_ERRNOS, check_ipv6, interface_gone, translate_errors
from smeg.edges.wireguard.route_messages import message
from smeg.model.host_setup.kernel_routing import PROTOCOL, Address, ForeignRule, KernelRoute, RoutingRule
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.problems.interfaces import NO_POLICY_ROUTING

_IN6_ADDR_GEN_MODE_NONE = 1


class Link(Struct, frozen=True):
    index: int
    name: str
    kind: str
    """`wireguard`, `tun`, …; empty for hardware."""
    mtu: int
    up: bool


class NextHop(Struct, frozen=True):
    index: int
    """The index of the link."""
    neighbour: Address
    """The next router, or the destination itself if it is on the link."""
    mtu: int
    """In bytes; 0 for that of the link."""


class RouteSocket:
    """An rtnetlink socket in the calling thread's network namespace. Not thread-safe; the owner must call `close`. All
    methods raise `LocalError`. Adding and removing addresses, routes and rules is idempotent."""

    def __init__(self) -> None:
        with translate_errors("open a netlink socket", "the kernel"):
            self._netlink = Netlink(NETLINK_ROUTE)
            self._netlink.enable_dump_filters()
        self._checked_families: set[int] = set()

    def close(self) -> None:
        self._netlink.close()

    def _request(self, kind: int, flags: int, request: nlmsg) -> list[nlmsg]:
        """The reply messages, decoded as the request's class. Raises `OSError`."""
        request.encode()
        encoded = self._netlink.request(kind, flags, bytes(request.data[HEADER_BYTES:]))
        replies = [type(request)(bytes(data)) for data in encoded]
        try:
            for reply in replies:
                reply.decode()
        except NetlinkDecodeError as error:
            raise OSError(errno.EBADMSG, str(error)) from error
        return replies

    def find_link(self, name: str) -> Link | None:
        with translate_errors("look for the interface", name, ignored=GONE_ERRNOS):
            return self._read_link(message(ifinfmsg, IFLA_IFNAME=name))
        return None

    def link(self, name: str) -> Link:
        """Raises `LocalError` with code `device-gone` if there is none of this name."""
        if (link := self.find_link(name)) is None:
            raise interface_gone(name)
        return link

    def link_at(self, index: int) -> Link:
        with translate_errors("look for the interface", f"interface {index}"):
            return self._read_link(message(ifinfmsg, index=index))

    def _read_link(self, query: nlmsg) -> Link:
        (link,) = self._request(rtnl.RTM_GETLINK, GET, query)
        # pyroute2 returns bytes for a name that is not UTF-8.
        name = os.fsdecode(link.get("ifname"))
        kind = link.get(("linkinfo", "kind"), "")
        return Link(link["index"], name, kind, link.get("mtu"), up=bool(link["flags"] & IFF_UP))

    def create_link(self, name: str, kind: str) -> Link:
        """The new interface is down. The error code is `no-backend` if the kernel does not know the kind."""
        link = message(ifinfmsg, IFLA_IFNAME=name, IFLA_LINKINFO={"attrs": [("IFLA_INFO_KIND", kind)]})
        with translate_errors(f"create a {kind} interface", name, {errno.EOPNOTSUPP: "no-backend"}):
            self._request(rtnl.RTM_NEWLINK, CREATE, link)
        return self.link(name)

    def create_veth_pair(self, name: str, peer: str) -> None:
        """Both ends are down."""
        data = {"attrs": [("VETH_INFO_PEER", {"attrs": [("IFLA_IFNAME", peer)]})]}
        info = {"attrs": [("IFLA_INFO_KIND", "veth"), ("IFLA_INFO_DATA", data)]}
        with translate_errors("create a veth interface", name):
            self._request(rtnl.RTM_NEWLINK, CREATE, message(ifinfmsg, IFLA_IFNAME=name, IFLA_LINKINFO=info))

    def silence(self, link: Link) -> None:
        """Turn off ARP, neighbour discovery and the link-local IPv6 address of an interface that is still down."""
        no_arp = message(ifinfmsg, index=link.index, flags=IFF_NOARP, change=IFF_NOARP)
        with translate_errors("turn off ARP", link.name):
            self._request(rtnl.RTM_NEWLINK, CHANGE, no_arp)
        ipv6 = {"attrs": [("AF_INET6", {"attrs": [("IFLA_INET6_ADDR_GEN_MODE", _IN6_ADDR_GEN_MODE_NONE)]})]}
        with translate_errors("turn off the link-local address", link.name, ignored=(errno.EAFNOSUPPORT,)):
            self._request(rtnl.RTM_NEWLINK, CHANGE, message(ifinfmsg, index=link.index, IFLA_AF_SPEC=ipv6))

    def remove_link(self, index: int) -> None:
        with translate_errors("remove", f"interface {index}", ignored=GONE_ERRNOS):
            self._request(rtnl.RTM_DELLINK, CHANGE, message(ifinfmsg, index=index))

    def bring_up(self, name: str, mtu: int) -> None:
        """Set the MTU in bytes, and bring the interface up."""
        link = self.link(name)
        if link.mtu != mtu:
            with translate_errors("set the MTU", name):
                self._request(rtnl.RTM_NEWLINK, CHANGE, message(ifinfmsg, index=link.index, IFLA_MTU=mtu))
        if not link.up:
            set_up = message(ifinfmsg, index=link.index, flags=IFF_UP, change=IFF_UP)
            with translate_errors("bring up the interface", name):
                self._request(rtnl.RTM_NEWLINK, CHANGE, set_up)

    def set_gso_max_segments(self, link: Link, segments: int) -> None:
        """The kernel splits a larger batch into single packets before it hands them to the interface."""
        with translate_errors("set the batch size", link.name):
            self._request(rtnl.RTM_NEWLINK, CHANGE, message(ifinfmsg, index=link.index, IFLA_GSO_MAX_SEGS=segments))

    def addresses(self, index: int) -> tuple[IPv6Interface, ...]:
        """The IPv6 addresses of an interface, sorted, without the link-local ones. Empty if it is gone."""
        on_link = (each for link_index, each in self._addresses(6, index) if link_index == index)
        return tuple(sorted(each for each in on_link if isinstance(each, IPv6Interface) and not each.is_link_local))

    def all_addresses(self) -> list[tuple[int, IPv4Interface | IPv6Interface]]:
        """The addresses of both families, each with the index of its interface."""
        return [*self._addresses(family=4, index=0), *self._addresses(family=6, index=0)]

    def _addresses(self, family: int, index: int) -> list[tuple[int, IPv4Interface | IPv6Interface]]:
        subject = f"interface {index}" if index else "the kernel"
        with translate_errors("read the addresses", subject, ignored=GONE_ERRNOS):
            replies = self._request(rtnl.RTM_GETADDR, DUMP, message(ifaddrmsg, family=FAMILIES[family], index=index))
            return [(one["index"], codec.decode_address(one)) for one in replies if one["family"] == FAMILIES[family]]
        return []

    def add_address(self, link: Link, address: IPv4Interface | IPv6Interface) -> None:
        if address.version == 6:
            check_ipv6(link.name)
        codes = {errno.EACCES: "ipv6-disabled"}
        with translate_errors(f"add the address {address}", link.name, codes, ignored=(errno.EEXIST,)):
            self._request(rtnl.RTM_NEWADDR, CREATE, codec.address_message(link.index, address))

    def remove_address(self, link: Link, address: IPv4Interface | IPv6Interface) -> None:
        with translate_errors(f"remove the address {address}", link.name, ignored=(errno.EADDRNOTAVAIL,)):
            self._request(rtnl.RTM_DELADDR, CHANGE, codec.address_message(link.index, address))

    def routes(self, family: int = 6) -> list[KernelRoute]:
        """smegmesh's routes in all tables. The kernel filters the dump, because a router may have a million routes."""
        with translate_errors("read the routes", "the kernel"):
            replies = self._request(rtnl.RTM_GETROUTE, DUMP, message(rtmsg, family=FAMILIES[family], proto=PROTOCOL))
        own = (each for each in replies if (each["family"], each["proto"]) == (FAMILIES[family], PROTOCOL))
        return list(map(codec.decode_own_route, own))

    def add_route(self, route: KernelRoute, interface: str) -> None:
        """`interface` is the name for error messages."""
        with translate_errors(f"add the route {route.prefix}", interface, ignored=(errno.EEXIST,)):
            self._request(rtnl.RTM_NEWROUTE, APPEND, codec.new_route_message(route))

    def remove_route(self, route: KernelRoute) -> None:
        with translate_errors(f"remove the route {route.prefix}", "the kernel", ignored=(errno.ESRCH, errno.ENODEV)):
            self._request(rtnl.RTM_DELROUTE, CHANGE, codec.route_message(route))

    def next_hop(self, address: Address, source: Address | None = None) -> NextHop | None:
        """Look up the route for WireGuard's own (marked) packets. None unless it is a plain unicast route. Raises
        `LocalError` if there is no route. `source` matters for policy routing."""
        without_zone = str(address).partition("%")[0]
        dest_fields = {"dst_len": address.max_prefixlen, "RTA_DST": without_zone}
        source_fields = {} if source is None else {"src_len": source.max_prefixlen, "RTA_SRC": str(source)}
        query = message(rtmsg, family=FAMILIES[address.version], **dest_fields, RTA_MARK=DIRECT_MARK, **source_fields)
        with translate_errors("find the route", str(address)):
            (route,) = self._request(rtnl.RTM_GETROUTE, GET, query)
        is_unicast = route["type"] == rtnl.rt_type["unicast"]
        if not is_unicast or not route.get("oif") or route.get("via") or route.get("encap_type"):
            return None
        neighbour = ip_address(route.get("gateway", address))
        return NextHop(route.get("oif"), neighbour, route.get(("metrics", "mtu"), 0))

    def rules(self, family: int = 6) -> list[RoutingRule] | None:
        """smegmesh's routing rules. None if the kernel has no policy routing."""
        if (found := self._all_rules(family)) is None:
            return None
        return [codec.decode_rule(each) for each in found if each.get("protocol") == PROTOCOL]

    def foreign_rules(self, family: int) -> list[ForeignRule] | None:
        """The foreign routing rules, including the kernel's, in order. None if the kernel has no policy routing."""
        if (found := self._all_rules(family)) is None:
            return None
        return [codec.decode_foreign_rule(each) for each in found if each.get("protocol") != PROTOCOL]

    def _all_rules(self, family: int) -> list[nlmsg] | None:
        with translate_errors("read the routing rules", "the kernel", ignored=(errno.EAFNOSUPPORT, errno.EOPNOTSUPP)):
            return self._request(rtnl.RTM_GETRULE, DUMP, message(fibmsg, family=FAMILIES[family]))
        return None

    def check_policy_routing(self, family: int) -> None:
        """Raise `LocalError` if the kernel has only one routing table, in which case every route would end up there."""
        if family not in self._checked_families and self.rules(family) is None:
            problem = f"this kernel has no policy routing, which IPv{family} routes out of a mesh need"
            option = "CONFIG_IP_MULTIPLE_TABLES" if family == 4 else "CONFIG_IPV6_MULTIPLE_TABLES"
            raise NO_POLICY_ROUTING.error(problem, option=option)
        self._checked_families.add(family)

    def add_rule(self, rule: RoutingRule) -> None:
        with translate_errors(f"add the routing rule {rule.priority}", "policy routing", ignored=(errno.EEXIST,)):
            self._request(rtnl.RTM_NEWRULE, CREATE, codec.rule_message(rule))

    def remove_rule(self, rule: RoutingRule) -> None:
        with translate_errors(f"remove the routing rule {rule.priority}", "policy routing", ignored=(errno.ENOENT,)):
            self._request(rtnl.RTM_DELRULE, CHANGE, codec.rule_message(rule))
