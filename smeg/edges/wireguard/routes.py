"""The IPv6 routes of mesh interfaces, and the routing rules that lead to their tables.

smegmesh marks its routes and rules with a protocol number. Others are never changed, and where possible the kernel does
not even list them, because a router may have a million routes.

Besides the main table, there is one table that all meshes share, which WireGuard's own marked packets skip. Each
interface also has a table for packets from its own addresses. A rule exists exactly while its table has routes. So no
daemon owns a rule: `settle` adds missing rules and removes those that are no longer needed, including those that a
killed daemon left.

Routes into the meshes themselves are usually in the main table. They have a table of their own while a member offers a
network in which this host has an address. Then requests to this address come from the mesh through that member, and the
WireGuard of the node that asks accepts the answers only from that member. So the answers must be sent as if there were
no mesh: by the main table, without routes into a mesh.
"""

from __future__ import annotations

import errno
from collections.abc import Container, Mapping
from ipaddress import IPv6Address, IPv6Interface, IPv6Network
from pathlib import Path
from socket import AF_INET6
from threading import Lock
from typing import Any

from smeg.edges.system.interfaces import ipv6_addresses
from smeg.edges.wireguard.netlink_errors import explained, ipv6_disabled
from smeg.edges.wireguard.route_socket import RouteSocket
from smeg.edges.wireguard.rules import (
    END_RULE,
    GOSSIP_RULE,
    HOST_RULE,
    MAIN_TABLE,
    OVERLAY_TABLE,
    OWN_RULE,
    PROTOCOL,
    UNMARKED_RULE,
    UNMARKED_TABLE,
    Rule,
    overlay_rules,
    own_rules,
    own_table,
    shared_rules,
)
from smeg.errors import LocalError
from smeg.model.device import AddRoute, RemoveRoute, Table

METRIC = 512
"""The metric of the routes. Routes to directly connected networks (256) take precedence over them, and they take
precedence over default routes from router advertisements (1024)."""
NARROW_METRIC = METRIC - 1
"""The metric of additional routes that take precedence over others and limit the size of packets."""
SPLIT_EXIT = 11
"""The longest prefix of a route to an exit: 2000::/3 is split into at most 256 parts."""

__all__ = [
    "GOSSIP_RULE", "HOST_RULE", "MAIN_TABLE", "METRIC", "OWN_RULE", "PROTOCOL", "UNMARKED_RULE", "UNMARKED_TABLE",
    "Routes", "Rule", "check_ipv6", "own_rules", "own_table", "shared_rules",
]  # fmt: skip

_settling = Lock()
"""Held while rules are changed. If several devices did this at once, one could remove a rule that another needs."""


class Routes:
    """`ip` must be used from one thread only."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._has_tables: bool | None = None
        self._narrowed: set[tuple[int, IPv6Network]] = set()
        """The tables and prefixes with an additional route that limits the size of packets."""

    def read(self, index: int) -> dict[Table, tuple[IPv6Network, ...]]:
        """smegmesh's routes through an interface, sorted, for each table."""
        found: dict[int, list[IPv6Network]] = {}
        self._narrowed.clear()
        for message in self._dump():
            if message.get_attr("RTA_OIF") != index:
                continue
            if message.get_attr("RTA_PRIORITY") == NARROW_METRIC:
                self._narrowed.add((message.get_attr("RTA_TABLE"), _destination(message)))
            else:
                found.setdefault(message.get_attr("RTA_TABLE"), []).append(_destination(message))
        found[MAIN_TABLE] = [*found.get(MAIN_TABLE, ()), *found.get(OVERLAY_TABLE, ())]
        return {table: tuple(sorted(set(found.get(_number(table, index), ())))) for table in Table}

    def ruled(
        self,
        index: int,
        addresses: tuple[IPv6Interface, ...],
        routes: Mapping[Table, tuple[IPv6Network, ...]],
        gossip_ports: tuple[int, ...],
        behind: tuple[IPv6Network, ...],
    ) -> bool:
        """Whether all rules exist that these routes of an interface need, and its routes are in the right table."""
        used = {_number(table, index) for table, found in routes.items() if found}
        rules = _needed(index, addresses, used, gossip_ports, behind)
        if not rules:
            return True
        misplaced, table = _misplaced(self._dump(), addresses)
        return not misplaced and rules | (overlay_rules() if table == OVERLAY_TABLE else set()) <= set(self._rules())

    def apply(self, name: str, index: int, operation: AddRoute | RemoveRoute) -> None:
        """Add or remove a route, unless that is done already. Call `settle` afterwards."""
        prefix, number = operation.prefix, _number(operation.table, index)
        match operation:
            case AddRoute():
                check_ipv6(name)
                if operation.table is not Table.MAIN:
                    self._check_tables(name)
                with explained(f"add the route {prefix}", name, ignored=(errno.EEXIST,)):
                    self._ip.route("append", **_route(index, number, prefix))
            case RemoveRoute():
                numbers = (MAIN_TABLE, OVERLAY_TABLE) if number == MAIN_TABLE else (number,)
                metrics = (
                    (NARROW_METRIC, METRIC) if self._narrowed & {(each, prefix) for each in numbers} else (METRIC,)
                )
                for route in (_route(index, each, prefix, metric) for metric in metrics for each in numbers):
                    with explained(f"remove the route {prefix}", name, ignored=(errno.ESRCH,)):
                        self._ip.route("del", **route)

    def narrow(self, name: str, index: int, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Limit the size of packets that take certain routes, in bytes. For each, a route with a lower metric and an
        MTU is added."""
        routes = [message for message in self._dump() if message.get_attr("RTA_OIF") == index]
        existing = {
            (message.get_attr("RTA_TABLE"), _destination(message)): _size(message)
            for message in routes
            if message.get_attr("RTA_PRIORITY") == NARROW_METRIC
        }
        apart = any(message.get_attr("RTA_TABLE") == OVERLAY_TABLE for message in routes)
        wanted = {
            (OVERLAY_TABLE if apart and table is Table.MAIN else _number(table, index), prefix): size
            for (table, prefix), size in sizes.items()
        }
        for route in [route for route, size in existing.items() if wanted.get(route) != size]:
            with explained(f"remove the route {route[1]}", name, ignored=(errno.ESRCH,)):
                self._ip.route("del", **_route(index, *route, NARROW_METRIC))
        for route, size in wanted.items():
            if existing.get(route) != size:
                with explained(f"set the MTU of the route {route[1]}", name, ignored=(errno.EEXIST,)):
                    self._ip.route("append", metrics={"mtu": size}, **_route(index, *route, NARROW_METRIC))
        self._narrowed = set(wanted)

    def settle(
        self,
        index: int,
        addresses: tuple[IPv6Interface, ...],
        gossip_ports: tuple[int, ...],
        behind: tuple[IPv6Network, ...] = (),
    ) -> None:
        """Add and remove rules until they fit the tables that have routes now. Also moves the routes into the meshes to
        the right table.

        `addresses` are those of the interface with this `index`. Rules that all interfaces share are handled too."""
        with _settling:
            routes = self._dump()
            misplaced, table = _misplaced(routes, addresses)
            for message in misplaced:
                size = {"metrics": {"mtu": _size(message)}} if _size(message) else {}
                with explained("move a route", "policy routing", ignored=(errno.EEXIST, errno.ENODEV)):
                    self._ip.route("append", **{**_route_of(message), "table": table}, **size)
            used = {message.get_attr("RTA_TABLE") for message in routes} | ({table} if misplaced else set())
            self._settle_rules(index, addresses, used, gossip_ports, behind)
            for message in misplaced:
                with explained("move a route", "policy routing", ignored=(errno.ESRCH, errno.ENODEV)):
                    self._ip.route("del", **_route_of(message))
            if misplaced and table == MAIN_TABLE:
                self._settle_rules(index, addresses, used - {OVERLAY_TABLE}, gossip_ports, behind)

    def tidy(self) -> None:
        """Remove the rules that lead to tables without routes."""
        with _settling:
            used = {message.get_attr("RTA_TABLE") for message in self._dump()}
            for rule in sorted(self._rules(), key=_order, reverse=True):
                if (rule.table if rule.table not in (0, MAIN_TABLE) else UNMARKED_TABLE) not in used:
                    self._remove(rule)

    def leave_exits(self) -> None:
        """Remove all default routes, and those for parts of the internet that are split among exits."""
        for message in self._dump():
            if message.get_attr("RTA_TABLE") == UNMARKED_TABLE and message["dst_len"] <= SPLIT_EXIT:
                with explained("remove a default route", "the kernel", ignored=(errno.ESRCH, errno.ENODEV)):
                    self._ip.route("del", **_route_of(message))

    def _settle_rules(
        self,
        index: int,
        addresses: tuple[IPv6Interface, ...],
        used: set[int],
        gossip_ports: tuple[int, ...],
        behind: tuple[IPv6Network, ...],
    ) -> None:
        """`used` are the tables that have routes."""
        existing = self._rules()
        wanted = _needed(index, addresses, used, gossip_ports, behind)
        for rule in sorted(wanted - set(existing), key=_order):
            with explained(f"add the rule {rule.priority}", "policy routing", ignored=(errno.EEXIST,)):
                self._ip.rule("add", **rule.attributes())
        kept: set[Rule] = set()
        for rule in sorted(existing, key=_order, reverse=True):
            if rule in kept or not (rule in wanted or _is_anothers(rule, index, used)):
                self._remove(rule)
            kept.add(rule)

    def _remove(self, rule: Rule) -> None:
        with explained(f"remove the rule {rule.priority}", "policy routing", ignored=(errno.ENOENT,)):
            self._ip.rule("del", **rule.attributes())

    def _dump(self) -> list[Any]:
        """smegmesh's routes of all interfaces and tables."""
        with explained("read the routes", "the kernel"):
            # Old kernels ignore the filter in the request.
            found = self._ip.route("dump", family=AF_INET6, proto=PROTOCOL)
            return [each for each in found if each["proto"] == PROTOCOL]

    def _rules(self) -> list[Rule]:
        """smegmesh's rules. Empty if the kernel has no policy routing."""
        without = (errno.EAFNOSUPPORT, errno.EOPNOTSUPP)
        with explained("read the rules", "the kernel", ignored=without):
            messages = self._ip.rule("dump", family=AF_INET6)
            self._has_tables = True
            return [Rule.read(each) for each in messages if each.get_attr("FRA_PROTOCOL") == PROTOCOL]
        self._has_tables = False
        return []

    def _check_tables(self, name: str) -> None:
        """Raise an error if the kernel has no policy routing. It would add the route to the main table."""
        if self._has_tables is None:
            self._rules()
        if not self._has_tables:
            message = f"this kernel has no policy routing, which {name} needs for routes out of the mesh"
            raise LocalError("no-policy-routing", message, "use a kernel with CONFIG_IPV6_MULTIPLE_TABLES")


def check_ipv6(name: str) -> None:
    """Raises `LocalError` with code `ipv6-disabled`."""
    path = Path("/proc/sys/net/ipv6/conf", name, "disable_ipv6")
    try:
        disabled = path.read_text().strip() != "0"
    except FileNotFoundError:
        disabled = not Path("/proc/sys/net/ipv6").exists()
    if disabled:
        raise ipv6_disabled(name)


def _needed(
    index: int,
    addresses: tuple[IPv6Interface, ...],
    used: Container[int],
    gossip_ports: tuple[int, ...],
    behind: tuple[IPv6Network, ...],
) -> set[Rule]:
    """The rules that are needed for the tables in `used`."""
    rules = own_rules(index, addresses) if own_table(index) in used else set()
    if OVERLAY_TABLE in used:
        rules |= overlay_rules()
    if UNMARKED_TABLE in used:
        rules |= shared_rules(gossip_ports, _outside(addresses), behind)
    return rules


def _outside(addresses: tuple[IPv6Interface, ...]) -> list[IPv6Interface]:
    """The addresses that this host has outside the meshes. `addresses` are those of one mesh interface."""
    inside = {address.ip for address in addresses}
    return [
        IPv6Interface((each.address, each.length))
        for each in ipv6_addresses()
        if each.is_routable and not each.in_mesh and each.address not in inside
    ]


def _misplaced(routes: list[Any], addresses: tuple[IPv6Interface, ...]) -> tuple[list[Any], int]:
    """The routes into meshes that are in the wrong table, and the number of the right table."""
    offered = [_destination(message) for message in routes if message.get_attr("RTA_TABLE") == UNMARKED_TABLE]
    # An exit offers `::/0`, which contains every address. Packets through it mostly have an address of the exit itself.
    offered = [network for network in offered if network.prefixlen]
    outside = [address.ip for address in _outside(addresses)] if offered else []
    is_offered = any(address in network for network in offered for address in outside)
    right, wrong = (OVERLAY_TABLE, MAIN_TABLE) if is_offered else (MAIN_TABLE, OVERLAY_TABLE)
    return [message for message in routes if message.get_attr("RTA_TABLE") == wrong], right


def _order(rule: Rule) -> tuple[bool, Rule]:
    """The order in which rules are added. They are removed in the opposite order. So a mesh never takes packets that
    are not meant for it, not even for a moment. The rule to which others jump comes first, because a jump to a missing
    rule has no effect."""
    return rule.priority != END_RULE, rule


def _is_anothers(rule: Rule, index: int, used: set[int]) -> bool:
    """Whether another interface needs a rule, or another daemon with its own gossip port."""
    if rule.priority == GOSSIP_RULE:
        return UNMARKED_TABLE in used
    return rule.priority == OWN_RULE and rule.table != own_table(index) and rule.table in used


def _route(index: int, number: int, prefix: IPv6Network, metric: int = METRIC) -> dict[str, Any]:
    """The attributes that identify a route."""
    return {
        "family": AF_INET6,
        "dst": str(prefix),
        "oif": index,
        "proto": PROTOCOL,
        "priority": metric,
        "table": number,
    }


def _route_of(message: Any) -> dict[str, Any]:
    index, number, metric = (message.get_attr(f"RTA_{name}") for name in ("OIF", "TABLE", "PRIORITY"))
    return _route(index, number, _destination(message), metric)


def _size(message: Any) -> int:
    """The MTU of a route in bytes; 0 if it has none."""
    metrics = message.get_attr("RTA_METRICS")
    return int((metrics.get_attr("RTAX_MTU") if metrics is not None else None) or 0)


def _number(table: Table, index: int) -> int:
    match table:
        case Table.MAIN:
            return MAIN_TABLE
        case Table.UNMARKED:
            return UNMARKED_TABLE
        case Table.OWN:
            return own_table(index)


def _destination(message: Any) -> IPv6Network:
    return IPv6Network((IPv6Address(message.get_attr("RTA_DST") or "::"), message["dst_len"]))
