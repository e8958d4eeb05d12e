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

from collections.abc import Container, Mapping
from dataclasses import replace
from ipaddress import IPv6Interface, IPv6Network
from threading import Lock

from smeg.edges.system.interfaces import ipv6_addresses
from smeg.edges.wireguard.policy_routing import (
    END_RULE,
    GOSSIP_RULE,
    MAIN_TABLE,
    OVERLAY_TABLE,
    OWN_RULE,
    UNMARKED_TABLE,
    RoutingRule,
    overlay_rules,
    own_rules,
    own_table,
    shared_rules,
)
from smeg.edges.wireguard.policy_routing import PROTOCOL as PROTOCOL
from smeg.edges.wireguard.rtnetlink import KernelRoute, Link, RouteSocket, check_ipv6
from smeg.errors import LocalError
from smeg.model.device import InterfaceSpec, Table

METRIC = 512
"""The metric of the routes. Routes to directly connected networks (256) take precedence over them, and they take
precedence over default routes from router advertisements (1024)."""
NARROW_METRIC = METRIC - 1
"""The metric of additional routes that take precedence over others and limit the size of packets."""
SPLIT_EXIT = 11
"""The longest prefix of a route to an exit: 2000::/3 is split into at most 256 parts."""

_settling = Lock()
"""Held while rules are changed. If several interfaces did this at once, one could remove a rule that another needs."""


class Routes:
    """`ip` must be used from one thread only."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._has_tables = False
        """Whether the kernel is known to have policy routing."""
        self._narrowed: set[tuple[int, IPv6Network]] = set()
        """The tables and prefixes with an additional route that limits the size of packets."""

    def read(self, index: int) -> dict[Table, tuple[IPv6Network, ...]]:
        """smegmesh's routes through an interface, sorted, for each table."""
        routes = [route for route in self._ip.routes() if route.index == index]
        self._narrowed = {(route.table, route.prefix) for route in routes if route.metric == NARROW_METRIC}
        found: dict[int, set[IPv6Network]] = {}
        for route in routes:
            if route.metric != NARROW_METRIC:
                found.setdefault(MAIN_TABLE if route.table == OVERLAY_TABLE else route.table, set()).add(route.prefix)
        return {table: tuple(sorted(found.get(_number(table, index), ()))) for table in Table}

    def is_settled(
        self,
        index: int,
        addresses: tuple[IPv6Interface, ...],
        routes: Mapping[Table, tuple[IPv6Network, ...]],
        spec: InterfaceSpec,
    ) -> bool:
        """Whether all rules exist that these routes of an interface need, and its routes are in the right table."""
        used = {_number(table, index) for table, found in routes.items() if found}
        rules = _needed(index, addresses, used, spec)
        if not rules:
            return True
        misplaced, table = _misplaced(self._ip.routes(), addresses)
        if table == OVERLAY_TABLE:
            rules |= overlay_rules()
        return not misplaced and rules <= set(self._ip.rules() or ())

    def add(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `settle` afterwards."""
        check_ipv6(link.name)
        if table is not Table.MAIN:
            self._check_tables(link.name)
        self._ip.add_route(KernelRoute(_number(table, link.index), prefix, link.index, METRIC), link.name)

    def remove(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `settle` afterwards."""
        numbers = (MAIN_TABLE, OVERLAY_TABLE) if table is Table.MAIN else (_number(table, link.index),)
        is_narrowed = any((number, prefix) in self._narrowed for number in numbers)
        for metric in (NARROW_METRIC, METRIC) if is_narrowed else (METRIC,):
            for number in numbers:
                self._ip.remove_route(KernelRoute(number, prefix, link.index, metric))

    def narrow(self, link: Link, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Limit the size of packets that take certain routes, in bytes. For each, a route with a lower metric and an
        MTU is added."""
        routes = [route for route in self._ip.routes() if route.index == link.index]
        main = OVERLAY_TABLE if any(route.table == OVERLAY_TABLE for route in routes) else MAIN_TABLE
        existing = {route for route in routes if route.metric == NARROW_METRIC}
        wanted = set()
        for (table, prefix), size in sizes.items():
            number = main if table is Table.MAIN else _number(table, link.index)
            wanted.add(KernelRoute(number, prefix, link.index, NARROW_METRIC, size))
        for route in existing - wanted:
            self._ip.remove_route(route)
        for route in wanted - existing:
            self._ip.add_route(route, link.name)
        self._narrowed = {(route.table, route.prefix) for route in wanted}

    def settle(self, index: int, spec: InterfaceSpec) -> None:
        """Add and remove rules until they fit the tables that have routes now. Also moves the routes into the meshes to
        the right table. This includes the rules that all interfaces share, also if this interface is gone."""
        addresses = self._ip.addresses(index)
        with _settling:
            routes = self._ip.routes()
            misplaced, table = _misplaced(routes, addresses)
            for route in misplaced:
                self._copy(route, table)
            used = {route.table for route in routes} | ({table} if misplaced else set())
            self._settle_rules(index, addresses, used, spec)
            for route in misplaced:
                self._ip.remove_route(route)
            if misplaced and table == MAIN_TABLE:
                self._settle_rules(index, addresses, used - {OVERLAY_TABLE}, spec)

    def remove_unused_rules(self) -> None:
        """Remove the rules that lead to tables without routes."""
        with _settling:
            used = {route.table for route in self._ip.routes()}
            for rule in sorted(self._ip.rules() or (), key=_order, reverse=True):
                if (rule.table if rule.table not in (0, MAIN_TABLE) else UNMARKED_TABLE) not in used:
                    self._ip.remove_rule(rule)

    def leave_exits(self) -> None:
        """Remove all default routes, and those for parts of the internet that are split among exits."""
        for route in self._ip.routes():
            if route.table == UNMARKED_TABLE and route.prefix.prefixlen <= SPLIT_EXIT:
                self._ip.remove_route(route)

    def _copy(self, route: KernelRoute, table: int) -> None:
        """The route may be that of another mesh, whose interface is being removed."""
        try:
            self._ip.add_route(replace(route, table=table), f"interface {route.index}")
        except LocalError as error:
            if error.problem.code != "device-gone":
                raise

    def _settle_rules(
        self, index: int, addresses: tuple[IPv6Interface, ...], used: set[int], spec: InterfaceSpec
    ) -> None:
        """`used` are the tables that have routes."""
        existing = self._ip.rules() or []
        wanted = _needed(index, addresses, used, spec)
        for rule in sorted(wanted - set(existing), key=_order):
            self._ip.add_rule(rule)
        kept: set[RoutingRule] = set()
        for rule in sorted(existing, key=_order, reverse=True):
            if rule in kept or not (rule in wanted or _is_needed_by_others(rule, index, used)):
                self._ip.remove_rule(rule)
            kept.add(rule)

    def _check_tables(self, name: str) -> None:
        """Raise an error if the kernel has no policy routing. It would add the route to the main table."""
        self._has_tables = self._has_tables or self._ip.rules() is not None
        if not self._has_tables:
            message = f"this kernel has no policy routing, which {name} needs for routes out of the mesh"
            raise LocalError("no-policy-routing", message, "use a kernel with CONFIG_IPV6_MULTIPLE_TABLES")


def _needed(
    index: int, addresses: tuple[IPv6Interface, ...], used: Container[int], spec: InterfaceSpec
) -> set[RoutingRule]:
    """The rules that are needed for the tables in `used`."""
    rules = own_rules(index, addresses) if own_table(index) in used else set()
    if OVERLAY_TABLE in used:
        rules |= overlay_rules()
    if UNMARKED_TABLE in used:
        rules |= shared_rules(spec.gossip_ports, _outside(addresses), spec.behind)
    return rules


def _outside(addresses: tuple[IPv6Interface, ...]) -> list[IPv6Interface]:
    """The addresses that this host has outside the meshes. `addresses` are those of one mesh interface."""
    inside = {address.ip for address in addresses}
    return [
        IPv6Interface((each.address, each.length))
        for each in ipv6_addresses()
        if each.is_routable and not each.in_mesh and each.address not in inside
    ]


def _misplaced(routes: list[KernelRoute], addresses: tuple[IPv6Interface, ...]) -> tuple[list[KernelRoute], int]:
    """The routes into meshes that are in the wrong table, and the number of the right table."""
    offered = [route.prefix for route in routes if route.table == UNMARKED_TABLE]
    # An exit offers `::/0`, which contains every address. Packets through it mostly have an address of the exit itself.
    offered = [network for network in offered if network.prefixlen]
    outside = [address.ip for address in _outside(addresses)] if offered else []
    is_offered = any(address in network for network in offered for address in outside)
    right, wrong = (OVERLAY_TABLE, MAIN_TABLE) if is_offered else (MAIN_TABLE, OVERLAY_TABLE)
    return [route for route in routes if route.table == wrong], right


def _order(rule: RoutingRule) -> tuple[bool, RoutingRule]:
    """The order in which rules are added. They are removed in the opposite order. So a mesh never takes packets that
    are not meant for it, not even for a moment. The rule to which others jump comes first, because a jump to a missing
    rule has no effect."""
    return rule.priority != END_RULE, rule


def _is_needed_by_others(rule: RoutingRule, index: int, used: set[int]) -> bool:
    """Whether another interface needs a rule, or another daemon with its own gossip port."""
    if rule.priority == GOSSIP_RULE:
        return UNMARKED_TABLE in used
    return rule.priority == OWN_RULE and rule.table != own_table(index) and rule.table in used


def _number(table: Table, index: int) -> int:
    match table:
        case Table.MAIN:
            return MAIN_TABLE
        case Table.UNMARKED:
            return UNMARKED_TABLE
        case Table.OWN:
            return own_table(index)
