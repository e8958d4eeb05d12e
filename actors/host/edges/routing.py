"""Reconciles the host's IPv4 mesh addresses, routes and policy routing rules with the desired state (`HostPlan`).

Only routes and rules with smegmesh's protocol number are changed. The IPv6 routes through a mesh interface are managed
by `smeg/edges/wireguard/routes.py`.
"""

import socket
from collections.abc import Collection, Iterator, Mapping, Set
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv4Interface

from actors.host.routing_rules import DEVICE_RULE, EXIT_RULES
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.wireguard.routes import Routes
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.addressing.ipv4 import is_private
from smeg.model.host_setup.host_plan import HostPlan, HostRoute
from smeg.model.host_setup.kernel_routing import (
    INTERFACE_RULES,
    MAIN_TABLE,
    SINK_INTERFACE,
    SINK_METRIC,
    UNMARKED_TABLE,
    KernelRoute,
    RoutingRule,
    order_of_adding,
)
from smeg.util.replacing import replace

_SINK_LINK_KINDS = ("bridge", "dummy", "wireguard")
"""Link types for `SINK_INTERFACE`, the kill switch's dummy interface, by preference. Without ports or peers, each of
them discards all packets."""
_SINK_MTU = 1500
_LEGACY_EXIT_RULES = ((21244, UNMARKED_TABLE), (32770, UNMARKED_TABLE))
"""The (priority, table) of each exit rule that release 1.2 leaves on the host when it is upgraded."""


class HostRouting:
    """Changes the kernel through the rtnetlink socket `ip`. Not thread-safe."""

    def __init__(self, ip: RouteSocket) -> None:
        self._ip = ip
        self._problems: list[Problem] = []

    def apply(self, plan: HostPlan, interfaces: Collection[str]) -> tuple[Problem, ...]:
        """Make the kernel match `plan`, for this daemon's mesh `interfaces`. Additions precede removals (make before
        break). A step that fails does not stop the others. Returns the problems."""
        self._problems = []
        needs_sink = any(route.interface == SINK_INTERFACE for route in plan.routes)
        if needs_sink:
            with self._collect_errors():
                self._ensure_sink_interface()
        indexes = {name: index for index, name in socket.if_nameindex()}
        self._set_addresses(plan.addresses, {name: indexes[name] for name in interfaces if name in indexes})

        foreign = {index for name, index in indexes.items() if name.startswith(MESH_PREFIX) and name not in interfaces}
        with self._collect_errors():
            self._set_routes_and_rules(plan, indexes, foreign)

        if SINK_INTERFACE in indexes and not needs_sink:
            with self._collect_errors():
                self._ip.remove_link(indexes[SINK_INTERFACE])
        return tuple(self._problems)

    def add_kill_switch(self, plan: HostPlan) -> tuple[Problem, ...]:
        """Only add the kill switch's missing routes and rules, from a `plan` without meshes. Returns the problems."""
        self._problems = []
        with self._collect_errors():
            self._ensure_sink_interface()
        indexes = {name: index for index, name in socket.if_nameindex()}
        with self._collect_errors():
            rules = frozenset(rule for rule in plan.rules if rule.priority in EXIT_RULES)
            routes = {*self._ip.routes(4), *self._ip.routes(6)}
            self._add_missing(replace(plan, rules=rules), indexes, routes, self._own_rules())
        return tuple(self._problems)

    def remove_exit_routing(self) -> None:
        """Remove only the routes and rules for using an exit node. Raises `LocalError`."""
        for rule in sorted(self._own_rules(), key=order_of_adding, reverse=True):
            # A rule with `not fwmark` (`unmarked`) with the same priority and table belongs to shared subnets.
            is_legacy = (rule.priority, rule.table) in _LEGACY_EXIT_RULES and not rule.unmarked
            if rule.priority in EXIT_RULES or is_legacy:
                self._ip.remove_rule(rule)

        # `UNMARKED_TABLE` routes all but WireGuard's own packets. Its default routes are those for the exit node.
        for route in self._ip.routes(4):
            if route.table == UNMARKED_TABLE and not route.prefix.prefixlen:
                self._ip.remove_route(route)
        Routes(self._ip).remove_exit_routes()
        if link := self._ip.find_link(SINK_INTERFACE):
            self._ip.remove_link(link.index)

        # The IPv6 rules of the mesh interfaces and devices are obsolete once their extra tables are empty.
        if all(route.table == MAIN_TABLE for route in self._ip.routes(6)):
            for rule in sorted(self._own_rules(), key=order_of_adding, reverse=True):
                if _is_interface_rule(rule) or rule.priority == DEVICE_RULE:
                    self._ip.remove_rule(rule)

    def _ensure_sink_interface(self) -> None:
        if self._ip.find_link(SINK_INTERFACE) is None:
            for kind in _SINK_LINK_KINDS:
                try:
                    self._ip.create_link(SINK_INTERFACE, kind)
                    break
                except LocalError as error:
                    is_unsupported = error.problem.code == "no-backend"
                    is_last_kind = kind == _SINK_LINK_KINDS[-1]
                    if not is_unsupported or is_last_kind:
                        raise
        self._ip.bring_up(SINK_INTERFACE, _SINK_MTU)

    def _set_addresses(self, wanted: Mapping[str, IPv4Address], indexes: Mapping[str, int]) -> None:
        """Add before removing, because an interface loses its routes with its last address. Addresses that the user has
        added stay, unless they look like smegmesh's."""
        for name, index in indexes.items():
            with self._collect_errors():
                link = self._ip.link_at(index)
                on_link = (each for link_index, each in self._ip.all_addresses() if link_index == index)
                present = set(filter(_may_be_mesh_address, on_link))
                planned = {IPv4Interface(wanted[name])} if name in wanted else set()
                for address in planned - present:
                    self._ip.add_address(link, address)
                for each in present - planned:
                    self._ip.remove_address(link, each)

    def _set_routes_and_rules(self, plan: HostPlan, indexes: Mapping[str, int], foreign: Collection[int]) -> None:
        """Add missing routes and rules, and remove obsolete ones, except another daemon's (`foreign` ifindexes)."""
        all_ipv6 = self._ip.routes(6)
        # IPv6 routes with a lower metric are managed per mesh interface.
        own_ipv6 = (route for route in all_ipv6 if route.metric >= SINK_METRIC)
        routes = {route for route in (*self._ip.routes(4), *own_ipv6) if route.index not in foreign}
        rules = self._own_rules()
        wanted = self._add_missing(plan, indexes, routes, rules)

        other_daemon_has_tables = any(route.index in foreign and route.table != MAIN_TABLE for route in all_ipv6)
        if other_daemon_has_tables:
            # The other daemon needs rules for its own gossip port.
            rules = {rule for rule in rules if not _is_interface_rule(rule)}
        for rule in sorted(rules - plan.rules, key=order_of_adding, reverse=True):
            with self._collect_errors():
                self._ip.remove_rule(rule)
        for route in routes - wanted:
            with self._collect_errors():
                self._ip.remove_route(route)

    def _add_missing(
        self, plan: HostPlan, indexes: Mapping[str, int], routes: Set[KernelRoute], rules: Set[RoutingRule]
    ) -> Set[KernelRoute]:
        """Add the planned routes and rules that are not among `routes` and `rules`. Returns all planned routes."""
        for family in {rule.family for rule in plan.rules}:
            self._ip.check_policy_routing(family)

        possible = (each for each in plan.routes if not each.interface or each.interface in indexes)
        wanted = {_kernel_route(each, indexes): each for each in possible}
        for route in wanted.keys() - routes:
            with self._collect_errors():
                self._ip.add_route(route, wanted[route].interface or "the kernel")
        for rule in sorted(plan.rules - rules, key=order_of_adding):
            with self._collect_errors():
                self._ip.add_rule(rule)
        return frozenset(wanted)

    def _own_rules(self) -> set[RoutingRule]:
        return {rule for family in (4, 6) for rule in self._ip.rules(family) or ()}

    @contextmanager
    def _collect_errors(self) -> Iterator[None]:
        """Record a `LocalError` as a problem, and continue. A vanished interface is reported by its own actor."""
        try:
            yield
        except LocalError as error:
            if error.problem.code != "device-gone":
                self._problems.append(error.problem)


def _is_interface_rule(rule: RoutingRule) -> bool:
    return rule.family == 6 and rule.priority in INTERFACE_RULES


def _kernel_route(route: HostRoute, indexes: Mapping[str, int]) -> KernelRoute:
    return KernelRoute(route.table, route.prefix, indexes.get(route.interface, 0), route.metric, route.mtu, route.kind)


def _may_be_mesh_address(address: object) -> bool:
    return isinstance(address, IPv4Interface) and address.network.prefixlen == 32 and is_private(address.network)
