"""Manages the IPv6 routes of mesh interfaces. `actors/host/ipv6_rules.py` plans the routing rules for the tables.

| Table | Routes |
|---|---|
| `MAIN_TABLE` | to the meshes' own prefixes |
| `OVERLAY_TABLE` | the same, while they must not be in the main table (see below) |
| `UNMARKED_TABLE` | to shared subnets and exit nodes; WireGuard's own packets have a fwmark, and skip it |
| `own_table(index)` | for packets with one of the interface's source addresses |

`OVERLAY_TABLE` is used while this host has an address in a subnet that another member shares (as its subnet router).
Requests to that address come through the subnet router, so the requester's WireGuard accepts replies only from there.
With the mesh routes out of the main table, such replies follow the LAN's routes instead of the direct tunnel.
"""

from collections.abc import Mapping, Sequence
from ipaddress import IPv6Network
from itertools import product
from threading import Lock

from smeg.edges.system.interfaces import outside_ipv6
from smeg.edges.wireguard.errors import check_ipv6
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.errors import suppress_codes
from smeg.model.host_setup.kernel_routing import (
    FLOATING_METRIC,
    MAIN_TABLE,
    METRIC,
    MTU_METRIC,
    OVERLAY_TABLE,
    TO_OVERLAY_TABLE,
    UNMARKED_TABLE,
    KernelRoute,
    own_table,
)
from smeg.model.routes.load_balancing import is_part_of_default
from smeg.model.tunnels.interface import Table
from smeg.util.replacing import replace

_move_lock = Lock()
"""Held to move or remove routes and to set MTUs, because each interface's thread moves the routes of all meshes."""


class Routes:
    """The routes of one interface. Not thread-safe."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._mtu_routes: set[tuple[int, IPv6Network]] = set()
        """The (table number, prefix) pairs that have an extra route from `set_mtus`."""

    @property
    def has_mtu_routes(self) -> bool:
        return bool(self._mtu_routes)

    def sync_mtu_routes(self, index: int, routes: Sequence[KernelRoute]) -> None:
        """Update the record of this interface's MTU routes, which `remove` relies on, from a route dump."""
        mtu_routes = (route for route in routes if route.index == index and route.metric == MTU_METRIC)
        self._mtu_routes = {(route.table, _prefix(route)) for route in mtu_routes}

    def add(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Route a prefix through the link. Call `reconcile_tables` afterwards."""
        check_ipv6(link.name)
        if table is not Table.MAIN:
            self._ip.check_policy_routing(6)
        self._ip.add_route(KernelRoute(_table_id(table, link.index), prefix, link.index, METRIC), link.name)

    def remove(self, link: Link, table: Table, prefix: IPv6Network) -> None:
        """Remove a prefix's route, and its MTU route if it has one. Call `reconcile_tables` afterwards."""
        table_ids = (MAIN_TABLE, OVERLAY_TABLE) if table is Table.MAIN else (_table_id(table, link.index),)
        mtu_routes = self._mtu_routes & {(table_id, prefix) for table_id in table_ids}
        metrics = (MTU_METRIC, METRIC) if mtu_routes else (METRIC,)
        with _move_lock:
            for metric, table_id in product(metrics, table_ids):
                self._ip.remove_route(KernelRoute(table_id, prefix, link.index, metric))
        self._mtu_routes -= mtu_routes

    def set_mtus(self, link: Link, mtus: Mapping[tuple[Table, IPv6Network], int]) -> None:
        """Set the path MTU of exactly these prefixes. Each gets an extra route with the MTU and a lower metric."""
        with _move_lock:
            routes = [route for route in self._ip.routes() if route.index == link.index]
            main = OVERLAY_TABLE if any(route.table == OVERLAY_TABLE for route in routes) else MAIN_TABLE
            existing = {route for route in routes if route.metric == MTU_METRIC}
            wanted = set()
            for (table, prefix), mtu in mtus.items():
                table_id = main if table is Table.MAIN else _table_id(table, link.index)
                wanted.add(KernelRoute(table_id, prefix, link.index, MTU_METRIC, mtu))

            for route in existing - wanted:
                self._ip.remove_route(route)
            for route in wanted - existing:
                self._ip.add_route(route, link.name)
        self._mtu_routes = {(route.table, _prefix(route)) for route in wanted}

    def has_misplaced(self, routes: Sequence[KernelRoute]) -> bool:
        misplaced, _ = self._find_misplaced(routes)
        return bool(misplaced)

    def reconcile_tables(self) -> None:
        """Move all mesh routes between `MAIN_TABLE` and `OVERLAY_TABLE` as needed, adding before removing."""
        with _move_lock:
            misplaced, table = self._find_misplaced(self._ip.routes())
            for route in misplaced:
                with suppress_codes("device-gone"):  # The interface, perhaps another mesh's, may just have gone.
                    self._ip.add_route(replace(route, table=table), f"interface {route.index}")
            for route in misplaced:
                self._ip.remove_route(route)

    def _find_misplaced(self, routes: Sequence[KernelRoute]) -> tuple[list[KernelRoute], int]:
        """The routes into meshes that are in the wrong table, and the number of the right table."""
        routes = [route for route in routes if route.metric != FLOATING_METRIC]  # The Host actor owns these.
        # Ignore an exit node's `::/0`. It contains every address, but its traffic is usually masqueraded.
        subnets = [route.prefix for route in routes if route.table == UNMARKED_TABLE and route.prefix.prefixlen]
        has_address_in_subnet = subnets and any(each.ip in network for each in outside_ipv6() for network in subnets)
        uses_overlay = has_address_in_subnet and TO_OVERLAY_TABLE in (self._ip.rules(6) or ())
        right_table, wrong_table = (OVERLAY_TABLE, MAIN_TABLE) if uses_overlay else (MAIN_TABLE, OVERLAY_TABLE)
        return [route for route in routes if route.table == wrong_table], right_table

    def remove_exit_routes(self) -> None:
        """Remove the default routes, and the pieces of them that balance load across exit nodes."""
        for route in self._ip.routes():
            if route.table == UNMARKED_TABLE and is_part_of_default(_prefix(route)):
                self._ip.remove_route(route)


def prefixes_by_table(index: int, routes: Sequence[KernelRoute]) -> dict[Table, tuple[IPv6Network, ...]]:
    """The sorted prefixes routed through an interface. Ignores MTU and floating routes. `OVERLAY_TABLE` is main."""
    found: dict[int, set[IPv6Network]] = {}
    for route in routes:
        if route.index == index and route.metric not in (MTU_METRIC, FLOATING_METRIC):
            table_id = MAIN_TABLE if route.table == OVERLAY_TABLE else route.table
            found.setdefault(table_id, set()).add(_prefix(route))
    return {table: tuple(sorted(found.get(_table_id(table, index), ()))) for table in Table}


def _table_id(table: Table, index: int) -> int:
    return {Table.MAIN: MAIN_TABLE, Table.UNMARKED: UNMARKED_TABLE, Table.OWN: own_table(index)}[table]


def _prefix(route: KernelRoute) -> IPv6Network:
    assert isinstance(route.prefix, IPv6Network), "this file reads only IPv6 routes"
    return route.prefix
