"""Explains why an exit node or a subnet router withholds a route that it is configured to advertise.

Such a member publishes its reason, for example a lost uplink, in an annex. `view.table` has the members by key.
"""

from collections.abc import Collection, Iterator
from ipaddress import IPv6Address, IPv6Network

from msgspec import Struct

from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.routes.advertisement_labels import advertised
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.withheld_offers import impaired_subnets, withheld_offers
from smeg.problems.exits import EXIT_AVOIDED, EXIT_UNAVAILABLE
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.routes import ADVERTISEMENT_WITHHELD, SUBNET_ROUTER_IMPAIRED
from smeg.util.notation import MAX_NAMED, first_few
from smeg.util.replacing import replace

MAX_NOTES = 8


class WithheldRoute(Struct, frozen=True):
    node: NodeKey
    prefix: IPv6Network
    """`DEFAULT_ROUTE` for an exit node. An IPv4 subnet is an IPv4-mapped IPv6 prefix."""
    reason: str
    is_last_resort: bool = False
    """Whether this is an impaired exit node or subnet router, which still advertises the route but is avoided."""


def withheld_routes(view: MeshView) -> list[WithheldRoute]:
    """The withheld and last-resort routes of all members. Pruned members are skipped: their reasons are stale."""
    found = []
    for node, routes in withheld_offers(view.table, view.facts.annexes).items():
        for prefix, reason in routes.items():
            is_advertised_exit = prefix == DEFAULT_ROUTE and DEFAULT_ROUTE in advertised(view.facts.annexes[node])
            found.append(WithheldRoute(node, prefix, reason, is_last_resort=is_advertised_exit))
    for node, routes in impaired_subnets(view.table, view.facts.annexes).items():
        found += [WithheldRoute(node, prefix, reason, is_last_resort=True) for prefix, reason in routes.items()]
    services = view.service_networks  # `service_addresses.py` reports these.
    return [each for each in found if each.node not in view.pruned and unmapped(each.prefix) not in services]


def withheld_notes(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> list[Problem]:
    """A note for each member and reason, about the routes that this node would use or advertise."""
    notes = []
    for view in views:
        groups: dict[tuple[NodeKey, str], list[str]] = {}
        for each in _relevant_routes(view, own, policy):
            if not each.is_last_resort:
                subject = "exit node service" if each.prefix == DEFAULT_ROUTE else str(unmapped(each.prefix))
                groups.setdefault((each.node, each.reason), []).append(subject)
            elif each.node != own:
                notes.append(_last_resort_note(view, each))

        for (node, reason), routes in groups.items():
            name = "this node" if node == own else view.display_name(node)
            message = f"{name} does not offer {first_few(routes)} in {view.name} at the moment: {reason}"
            remedy = "own" if node == own else DEFAULT_REMEDY
            notes.append(ADVERTISEMENT_WITHHELD.problem(message, remedy, name=name))
    return notes[:MAX_NOTES]


def _last_resort_note(view: MeshView, route: WithheldRoute) -> Problem:
    name = view.display_name(route.node)
    if route.prefix == DEFAULT_ROUTE:
        return EXIT_AVOIDED.problem(f"the exit node {name} is avoided: {route.reason}", name=name)
    message = f"{name} is only a last resort for {unmapped(route.prefix)} in {view.name}: {route.reason}"
    return SUBNET_ROUTER_IMPAIRED.problem(message, name=name)


def last_resort_reasons(view: MeshView) -> dict[tuple[NodeKey, Network], str]:
    """The fault that each impaired router reports, by router and subnet."""
    return {(each.node, unmapped(each.prefix)): each.reason for each in withheld_routes(view) if each.is_last_resort}


def with_withheld_reasons(problem: Problem, views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> Problem:
    """If the problem is that no exit node is available, append the reasons of those that withhold the route."""
    if problem.code != EXIT_UNAVAILABLE.code:
        return problem
    reasons = set()
    for view in views:
        for route in _relevant_routes(view, own, policy):
            if route.prefix == DEFAULT_ROUTE and route.node != own:
                reasons.add(f"; {view.display_name(route.node)} has withdrawn: {route.reason}")
    first_reasons = sorted(reasons)[:MAX_NAMED]
    return replace(problem, message=problem.message + "".join(first_reasons))


def why_withheld(views: Collection[MeshView], to: IPv6Address) -> str:
    """Why the subnet with this (IPv4-mapped) address is not advertised. Empty if none is withheld."""
    for view in views:
        for each in withheld_routes(view):
            if each.prefix != DEFAULT_ROUTE and to in each.prefix and not each.is_last_resort:
                name = view.display_name(each.node)
                return f"{name} does not offer {unmapped(each.prefix)} at the moment: {each.reason}"
    return ""


def _relevant_routes(view: MeshView, own: NodeKey, policy: RoutePolicy) -> Iterator[WithheldRoute]:
    settings = policy.of(view.id, view.name)
    for each in withheld_routes(view):
        if each.prefix == DEFAULT_ROUTE:
            is_wanted = policy.uses_exit and settings.accepts_member_as_exit(each.node, view.table)
        else:
            is_wanted = settings.imports.permits(unmapped(each.prefix))
        if is_wanted or each.node == own:
            yield each
