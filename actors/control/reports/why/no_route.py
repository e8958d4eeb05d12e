"""Explains why this node has no route through a mesh to an address, for `smeg-cli why`."""

from ipaddress import IPv4Address, IPv6Address

from actors.control.reports.paths.path_reports import pruned_reason
from actors.control.reports.routes.route_reports import RouteReports
from actors.control.reports.routes.service_addresses import ServiceReport
from actors.control.reports.routes.withheld_offers import why_withheld
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.why.subnet_routers import SubnetRouter, subnet_routers_for
from smeg.model.host_setup.host_plan import NOT_INTERNET
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.membership.annex_table import authors
from smeg.model.routes.advertisement_labels import advertised, is_for_routes
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.problems import CLOSED_TO_GUEST
from smeg.util.notation import MAX_NAMED, first_few


def is_on_internet(address: Address) -> bool:
    """Whether packets for this address would go through an exit node."""
    return not any(address in each for each in NOT_INTERNET)


def why_unrouted(routes: RouteReports, to: Address) -> str:
    """The most specific reason, in words. A member withholds a route that it is configured to advertise but cannot
    serve now. `view.table` has a mesh's members by key."""
    views = routes.views.values()
    as_ipv6 = IPv6Address(f"::ffff:{to}") if isinstance(to, IPv4Address) else to
    if reason := why_withheld(views, as_ipv6):
        return reason
    if routers := subnet_routers_for(views, to):
        router = routers[0]
        return f"{router.name} {router.describe_share(to)}, but {_why_unused(routes, router, to)}"
    for view in views:
        if reason := _why_offline(view, to) or _why_ignored(routes, view, to):
            return reason
    if reason := _why_no_exit(routes, to):
        return reason

    if isinstance(to, IPv4Address):
        for view in views:
            if to in view.facts.network:
                return f"nobody in {view.name} has the address {to}"
        return f"no member shares a subnet that contains {to}; see `smeg-cli shares`"

    containing = [prefix for prefix in routes.decided.candidates if to in prefix]
    if containing:
        longest = max(containing, key=lambda prefix: prefix.prefixlen)
        return f"{longest} is advertised, but there is no usable route to it now"
    return f"no member of this node's meshes advertises a prefix that contains {to}"


def why_unserved(report: ServiceReport) -> str:
    """Why this node uses no provider of a service."""
    if not report.offering:
        return f"{report.title} has no healthy provider"
    providers = first_few(map(report.name_of, report.offering))
    return f"{report.title} is offered by {providers}, but there is no usable route to it now"


def _why_unused(routes: RouteReports, router: SubnetRouter, to: Address) -> str:
    view = router.view
    if router.prefix_with(to) in routes.unused_in(view).closed_subnets:
        return CLOSED_TO_GUEST
    if router.is_pruned:
        return pruned_reason(view, router.node)
    if router.is_declined(router.prefix_with(to), routes.policy):
        return "importRoutes of this node declines it"
    return "there is no usable route to it now"


def _why_offline(view: MeshView, to: Address) -> str:
    """Why an offered prefix behind a bridge, or a mapped subnet, has no route. Empty if none contains `to`."""
    offers = view.routes.offers_with(to) if view.routes is not None else []
    if not offers:
        return ""
    prefix = max(offers, key=lambda each: each.prefixlen)
    for key in sorted(view.facts.annexes.keys() & view.pruned):
        if key in view.table and prefix in advertised(view.facts.annexes[key]):
            return f"{view.display_name(key)} advertises {prefix}, but {pruned_reason(view, key)}"
    return f"{prefix} is offered in {view.name}, but there is no usable route to it now"


def _why_ignored(routes: RouteReports, view: MeshView, to: Address) -> str:
    for advertisement, reason in routes.unused_in(view).ignored:
        if to in advertisement.prefix:
            name = view.display_name(advertisement.routes[0].hops[-1].node)
            return f"{name} advertises {advertisement.prefix}, but {reason}"
    return ""


def _why_no_exit(routes: RouteReports, to: Address) -> str:
    """Why no exit node is used. Empty if `to` is not on the internet, or this node neither uses nor knows one."""
    if not is_on_internet(to):
        return ""

    exits = []
    for view in routes.views.values():
        for key in sorted(authors(view.facts.annexes, is_for_routes)):
            is_other_member = key != routes.own and key in view.table
            if is_other_member and DEFAULT_ROUTE in advertised(view.facts.annexes[key]):
                exits.append((view, key))

    if routes.policy.uses_exit:
        pruned = [f"; {pruned_reason(view, key)}" for view, key in exits if key in view.pruned]
        reasons = "".join(pruned[:MAX_NAMED])
        return f"this node is set to use an exit node, but has none for IPv{to.version} now{reasons}"
    if exits:
        return f"nobody advertises {to}, and this node does not use an exit node; run `smeg-cli exit use` to use one"
    return ""
