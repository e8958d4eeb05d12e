"""The IPv6 routes of mesh interfaces, and the routing rules that lead to their tables. `docs/routing.md` explains each
rule, and `rtnetlink` sends the requests to the kernel.

| Table | Routes |
|---|---|
| `MAIN_TABLE` | into the meshes themselves |
| `OVERLAY_TABLE` | the same, while they must not be in the main table (see below) |
| `UNMARKED_TABLE` | through the meshes to other networks and to exits; WireGuard's own marked packets skip it |
| `own_table(index)` | for packets from one interface's own addresses |

A rule exists exactly while its table has routes. So no daemon owns a rule: `settle` adds missing rules and removes
unneeded ones, including those that a killed daemon left. Routes and rules of other programs are never changed.

The host's own traffic does not change. If a packet has a source address of this host outside the meshes, or if the host
forwards it for a network with public addresses, a `goto` skips all of these rules.

`OVERLAY_TABLE` is used while a member offers a network in which this host has an address. Requests to this address then
come through that member, and the WireGuard of the node that asks accepts the answers only from that member. So the
answers must be routed as if there were no mesh: by a main table without routes into a mesh.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from ipaddress import IPv6Interface, IPv6Network
from socket import IPPROTO_TCP
from threading import Lock

from smeg.edges.system.interfaces import ipv6_addresses
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket, check_ipv6
from smeg.errors import LocalError
from smeg.model.device import DIRECT_MARK, InterfaceSpec, Table
from smeg.model.exits import GOSSIP_DSCP
from smeg.model.kernel_routing import (
    INTERFACE_RULES,
    MAIN_TABLE,
    METRIC,
    UNMARKED_TABLE,
    KernelRoute,
    RoutingRule,
    order_of_adding,
)
from smeg.model.kernel_routing import PROTOCOL as PROTOCOL
from smeg.model.kernel_routing import own_table as own_table
from smeg.model.load_sharing import is_part_of_default
from smeg.replacing import replace

OVERLAY_TABLE = DIRECT_MARK + (1 << 24)

# The priorities of the rules, in the order in which the kernel applies them. The host's own rules follow.
OUTSIDE_RULE = 21245
OWN_RULE = 21246
OVERLAY_RULE = 21247
HOST_RULE = 21248
GOSSIP_RULE = 21249
SPECIFIC_RULE = 21250
OFFERED_RULE = 21251
UNMARKED_RULE = 21252
END_RULE = 21253

MAX_SOURCES = 64
"""Source addresses in the rules. If there are more, shorter prefixes that contain them are used, because the kernel
checks every rule for each packet."""

MTU_METRIC = METRIC - 1
"""The metric of additional routes that take precedence over others and limit the size of packets."""

_PUBLIC = IPv6Network("2000::/3")
_TO_OVERLAY_TABLE = RoutingRule(OVERLAY_RULE, OVERLAY_TABLE, unmarked=True)
_settling = Lock()
"""Held while rules are changed. If several interfaces did this at once, one could remove a rule that another needs."""


class Routes:
    """`ip` must be used from one thread only."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._with_mtu: set[tuple[int, IPv6Network]] = set()
        """The tables and prefixes with an additional route that limits the size of packets."""

    def read(self, index: int) -> dict[Table, tuple[IPv6Network, ...]]:
        """smegmesh's routes through an interface, sorted, for each table."""
        routes = [route for route in self._ip.routes() if route.index == index]
        self._with_mtu = {(route.table, _prefix(route)) for route in routes if route.metric == MTU_METRIC}
        found: dict[int, set[IPv6Network]] = {}
        for route in routes:
            if route.metric != MTU_METRIC:
                found.setdefault(MAIN_TABLE if route.table == OVERLAY_TABLE else route.table, set()).add(_prefix(route))
        return {table: tuple(sorted(found.get(_table_number(table, index), ()))) for table in Table}

    def is_settled(
        self,
        index: int,
        addresses: tuple[IPv6Interface, ...],
        routes: Mapping[Table, tuple[IPv6Network, ...]],
        spec: InterfaceSpec,
    ) -> bool:
        """Whether all rules exist that these routes of an interface need, and its routes are in the right table."""
        used = {_table_number(table, index) for table, found in routes.items() if found}
        rules = _needed_rules(index, addresses, used, spec)
        if not rules:
            return True
        misplaced, table = _misplaced_routes(self._ip.routes(), addresses)
        if table == OVERLAY_TABLE:
            rules.add(_TO_OVERLAY_TABLE)
        return not misplaced and rules <= set(self._rules())

    def add(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `settle` afterwards."""
        check_ipv6(link.name)
        if table is not Table.MAIN:
            self._ip.check_policy_routing(6)
        self._ip.add_route(KernelRoute(_table_number(table, link.index), prefix, link.index, METRIC), link.name)

    def remove(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `settle` afterwards."""
        numbers = (MAIN_TABLE, OVERLAY_TABLE) if table is Table.MAIN else (_table_number(table, link.index),)
        has_mtu = any((number, prefix) in self._with_mtu for number in numbers)
        for metric in (MTU_METRIC, METRIC) if has_mtu else (METRIC,):
            for number in numbers:
                self._ip.remove_route(KernelRoute(number, prefix, link.index, metric))

    def narrow(self, link: Link, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Limit the size of packets that take certain routes, in bytes. For each, a route with a lower metric and an
        MTU is added."""
        routes = [route for route in self._ip.routes() if route.index == link.index]
        main = OVERLAY_TABLE if any(route.table == OVERLAY_TABLE for route in routes) else MAIN_TABLE
        existing = {route for route in routes if route.metric == MTU_METRIC}
        wanted = set()
        for (table, prefix), size in sizes.items():
            number = main if table is Table.MAIN else _table_number(table, link.index)
            wanted.add(KernelRoute(number, prefix, link.index, MTU_METRIC, size))
        for route in existing - wanted:
            self._ip.remove_route(route)
        for route in wanted - existing:
            self._ip.add_route(route, link.name)
        self._with_mtu = {(route.table, _prefix(route)) for route in wanted}

    def settle(self, index: int, spec: InterfaceSpec) -> None:
        """Add and remove rules until they fit the tables that have routes now. Also moves the routes into the meshes to
        the right table. This includes the rules that all interfaces share, also if this interface is gone."""
        addresses = self._ip.addresses(index)
        with _settling:
            routes = self._ip.routes()
            misplaced, table = _misplaced_routes(routes, addresses)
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
            for rule in sorted(self._rules(), key=order_of_adding, reverse=True):
                # Rules that jump, or that lead to the main table, only exist to skip the shared table.
                table = UNMARKED_TABLE if rule.table in (0, MAIN_TABLE) else rule.table
                if table not in used:
                    self._ip.remove_rule(rule)

    def remove_exit_routes(self) -> None:
        """Remove all default routes, and those for parts of the internet that are split among exits."""
        for route in self._ip.routes():
            if route.table == UNMARKED_TABLE and is_part_of_default(_prefix(route)):
                self._ip.remove_route(route)

    def _copy(self, route: KernelRoute, table: int) -> None:
        """Copy a route into another table. It may belong to another mesh, whose interface is just being removed."""
        try:
            self._ip.add_route(replace(route, table=table), f"interface {route.index}")
        except LocalError as error:
            if error.problem.code != "device-gone":
                raise

    def _settle_rules(
        self, index: int, addresses: tuple[IPv6Interface, ...], used: set[int], spec: InterfaceSpec
    ) -> None:
        """`used` are the tables that have routes."""
        existing = self._rules()
        wanted = _needed_rules(index, addresses, used, spec)
        for rule in sorted(wanted - set(existing), key=order_of_adding):
            self._ip.add_rule(rule)
        seen: set[RoutingRule] = set()
        for rule in sorted(existing, key=order_of_adding, reverse=True):
            is_needed = rule in wanted or _is_needed_by_others(rule, index, used)
            if rule in seen or not is_needed:
                self._ip.remove_rule(rule)
            seen.add(rule)

    def _rules(self) -> list[RoutingRule]:
        return [rule for rule in self._ip.rules(6) or () if rule.priority in INTERFACE_RULES]


def _shared_rules(
    gossip_ports: Iterable[int], outside: Iterable[IPv6Interface] = (), behind: Iterable[IPv6Network] = ()
) -> set[RoutingRule]:
    """The rules that lead to `UNMARKED_TABLE`, and those that skip it. `outside` are the host's addresses outside the
    meshes, `behind` the networks behind this host that it offers to members.

    Gossip connections do not go through the meshes. The rules recognise them by their traffic class and by their port,
    because ZeroMQ cannot mark them.
    """
    rules = {
        RoutingRule(HOST_RULE, MAIN_TABLE, suppress=0),
        RoutingRule(GOSSIP_RULE, MAIN_TABLE, tos=GOSSIP_DSCP << 2),
        RoutingRule(UNMARKED_RULE, UNMARKED_TABLE, unmarked=True),
    }
    for port in gossip_ports:
        rules |= {
            RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=IPPROTO_TCP, source_port=port),
            RoutingRule(GOSSIP_RULE, MAIN_TABLE, protocol=IPPROTO_TCP, destination_port=port),
        }
    prefixes = tuple(behind)
    origins = {_origin(address, prefixes) for address in outside}
    offered = {origin for origin in origins if any(origin.subnet_of(prefix) for prefix in prefixes)}
    skipping = {RoutingRule(OUTSIDE_RULE, source=source, goto=END_RULE) for source in _sources(origins - offered)}
    # Members accept packets from these addresses, and may have sent the request through a mesh. So only default routes,
    # such as that of an exit, are skipped.
    skipping |= {RoutingRule(OFFERED_RULE, source=source, goto=END_RULE) for source in _sources(offered)}
    if offered:
        rules.add(RoutingRule(SPECIFIC_RULE, UNMARKED_TABLE, suppress=0, unmarked=True))
    return rules | skipping | ({RoutingRule(END_RULE)} if skipping else set())


def _own_rules(index: int, addresses: Iterable[IPv6Interface]) -> set[RoutingRule]:
    return {RoutingRule(OWN_RULE, own_table(index), source=f"{address.ip}/128") for address in addresses}


def _origin(address: IPv6Interface, behind: tuple[IPv6Network, ...]) -> IPv6Network:
    """The source prefix of packets that have nothing to do with the meshes: the network of `address` if it is public
    and not only a part of it is offered to members, and otherwise the address alone.

    Hosts in a public network have public addresses too, and members would refuse their packets. In other networks, for
    example of containers, the packets mostly leave with this host's address.
    """
    network = address.network
    is_split = any(network != prefix and network.supernet_of(prefix) for prefix in behind)
    return network if network.subnet_of(_PUBLIC) and not is_split else IPv6Network(address.ip)


def _sources(origins: set[IPv6Network]) -> set[str]:
    """Prefixes that contain all of these networks. They are as long as `MAX_SOURCES` allows."""
    for length in (128, 64, 48):
        found = {str(each if each.prefixlen <= length else each.supernet(new_prefix=length)) for each in origins}
        if len(found) <= MAX_SOURCES:
            break
    return found


def _needed_rules(
    index: int, addresses: tuple[IPv6Interface, ...], used: Container[int], spec: InterfaceSpec
) -> set[RoutingRule]:
    """The rules that are needed for the tables in `used`."""
    rules = _own_rules(index, addresses) if own_table(index) in used else set()
    if OVERLAY_TABLE in used:
        rules.add(_TO_OVERLAY_TABLE)
    if UNMARKED_TABLE in used:
        rules |= _shared_rules(spec.gossip_ports, _outside_addresses(addresses), spec.behind)
    return rules


def _outside_addresses(addresses: tuple[IPv6Interface, ...]) -> list[IPv6Interface]:
    """The addresses that this host has outside the meshes. `addresses` are those of one mesh interface."""
    inside = {address.ip for address in addresses}
    return [
        IPv6Interface((each.address, each.length))
        for each in ipv6_addresses()
        if each.is_routable and not each.in_mesh and each.address not in inside
    ]


def _misplaced_routes(routes: list[KernelRoute], addresses: tuple[IPv6Interface, ...]) -> tuple[list[KernelRoute], int]:
    """The routes into meshes that are in the wrong table, and the number of the right table."""
    offered = [_prefix(route) for route in routes if route.table == UNMARKED_TABLE]
    # An exit offers `::/0`, which contains every address. Packets through it mostly have an address of the exit itself.
    offered = [network for network in offered if network.prefixlen]
    outside = [address.ip for address in _outside_addresses(addresses)] if offered else []
    is_offered = any(address in network for network in offered for address in outside)
    right, wrong = (OVERLAY_TABLE, MAIN_TABLE) if is_offered else (MAIN_TABLE, OVERLAY_TABLE)
    return [route for route in routes if route.table == wrong], right


def _is_needed_by_others(rule: RoutingRule, index: int, used: set[int]) -> bool:
    """Whether another interface needs a rule, or another daemon with its own gossip port."""
    if rule.priority == GOSSIP_RULE:
        return UNMARKED_TABLE in used
    return rule.priority == OWN_RULE and rule.table != own_table(index) and rule.table in used


def _table_number(table: Table, index: int) -> int:
    match table:
        case Table.MAIN:
            return MAIN_TABLE
        case Table.UNMARKED:
            return UNMARKED_TABLE
        case Table.OWN:
            return own_table(index)


def _prefix(route: KernelRoute) -> IPv6Network:
    assert isinstance(route.prefix, IPv6Network), "this file reads only IPv6 routes"
    return route.prefix
