"""The IPv6 routes of mesh interfaces. `smeg/host/ipv6_rules.py` plans the routing rules that lead to their tables.

| Table | Routes |
|---|---|
| `MAIN_TABLE` | into the meshes themselves |
| `OVERLAY_TABLE` | the same, while they must not be in the main table (see below) |
| `UNMARKED_TABLE` | through the meshes to other networks and to exits; WireGuard's own marked packets skip it |
| `own_table(index)` | for packets from one interface's own addresses |

`OVERLAY_TABLE` is used while a member offers a network in which this host has an address. Requests to this address then
come through that member, and the WireGuard of the node that asks accepts the answers only from that member. So the
answers must be routed as if there were no mesh: by a main table without routes into a mesh.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import IPv6Network
from threading import Lock

from smeg.edges.system.interfaces import outside_ipv6
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket, check_ipv6
from smeg.errors import LocalError
from smeg.model.host_setup.kernel_routing import (
    MAIN_TABLE,
    METRIC,
    OVERLAY_TABLE,
    TO_OVERLAY_TABLE,
    UNMARKED_TABLE,
    KernelRoute,
)
from smeg.model.host_setup.kernel_routing import MTU_METRIC as MTU_METRIC
from smeg.model.host_setup.kernel_routing import PROTOCOL as PROTOCOL
from smeg.model.host_setup.kernel_routing import own_table as own_table
from smeg.model.routes.load_balancing import is_part_of_default
from smeg.model.tunnels.interface import Table
from smeg.replacing import replace

_settling = Lock()
"""Held while routes move between tables, because each interface moves those of all meshes."""


class Routes:
    """`ip` must be used from one thread only."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._with_mtu: set[tuple[int, IPv6Network]] = set()
        """The tables and prefixes with an additional route that limits the size of packets."""

    @property
    def has_mtu_routes(self) -> bool:
        return bool(self._with_mtu)

    def read(self, index: int, listed: Sequence[KernelRoute]) -> dict[Table, tuple[IPv6Network, ...]]:
        """smegmesh's routes through an interface among `listed`, sorted, for each table."""
        routes = [route for route in listed if route.index == index]
        self._with_mtu = {(route.table, _prefix(route)) for route in routes if route.metric == MTU_METRIC}
        found: dict[int, set[IPv6Network]] = {}
        for route in routes:
            if route.metric != MTU_METRIC:
                found.setdefault(MAIN_TABLE if route.table == OVERLAY_TABLE else route.table, set()).add(_prefix(route))
        return {table: tuple(sorted(found.get(_table_number(table, index), ()))) for table in Table}

    def add(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `reconcile_tables` afterwards."""
        check_ipv6(link.name)
        if table is not Table.MAIN:
            self._ip.check_policy_routing(6)
        self._ip.add_route(KernelRoute(_table_number(table, link.index), prefix, link.index, METRIC), link.name)

    def remove(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Call `reconcile_tables` afterwards."""
        numbers = (MAIN_TABLE, OVERLAY_TABLE) if table is Table.MAIN else (_table_number(table, link.index),)
        has_mtu = any((number, prefix) in self._with_mtu for number in numbers)
        for metric in (MTU_METRIC, METRIC) if has_mtu else (METRIC,):
            for number in numbers:
                self._ip.remove_route(KernelRoute(number, prefix, link.index, metric))

    def set_mtus(self, link: Link, sizes: Mapping[tuple[Table, IPv6Network], int]) -> None:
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

    def is_settled(self, listed: Sequence[KernelRoute]) -> bool:
        return not self._misplaced(listed)[0]

    def reconcile_tables(self) -> None:
        """Move the routes into the meshes to the right table."""
        with _settling:
            misplaced, table = self._misplaced(self._ip.routes())
            for route in misplaced:
                self._copy(route, table)
            for route in misplaced:
                self._ip.remove_route(route)

    def _misplaced(self, routes: Sequence[KernelRoute]) -> tuple[list[KernelRoute], int]:
        """The routes into meshes that are in the wrong table, and the number of the right table."""
        # An exit offers `::/0`, which contains every address. Packets through it mostly have an address of the exit.
        offered = [route.prefix for route in routes if route.table == UNMARKED_TABLE and route.prefix.prefixlen]
        is_offered = offered and any(each.ip in network for each in outside_ipv6() for network in offered)
        must_move = is_offered and TO_OVERLAY_TABLE in (self._ip.rules(6) or ())
        right, wrong = (OVERLAY_TABLE, MAIN_TABLE) if must_move else (MAIN_TABLE, OVERLAY_TABLE)
        return [route for route in routes if route.table == wrong], right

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
