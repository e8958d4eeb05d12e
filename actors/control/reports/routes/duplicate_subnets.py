"""Reports the subnets that members share in two meshes of this node, because its real addresses reach only one."""

from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv4Network

from actors.control.reports.routes.shares import ipv6_shares
from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.membership.annex_table import authors
from smeg.model.routes.advertisement_labels import is_for_routes
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.routes import SUBNET_IN_TWO_MESHES
from smeg.util.notation import first_few

_Routers = Mapping[Network, set[NodeKey]]


def duplicate_subnet_notes(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> Iterator[Problem]:
    if len(views) < 2:
        return
    by_subnet: dict[Network, list[tuple[MeshView, set[NodeKey]]]] = {}
    for view in sorted(views, key=lambda view: view.id):
        for subnet, routers in _routers(view).items():
            is_routable = subnet.version == 6 or view.ipv4_clash is None
            if is_routable and policy.of(view.id, view.name).imports.permits(subnet):
                by_subnet.setdefault(subnet, []).append((view, routers))

    for subnet, offers in by_subnet.items():
        routers_per_mesh = [routers for _, routers in offers]
        # A router that is in all these meshes leads to one and the same LAN.
        is_one_lan = bool(set.intersection(*routers_per_mesh))
        is_own_subnet = any(own in routers for routers in routers_per_mesh)
        if not is_one_lan and not is_own_subnet:
            yield from _notes(subnet, [view for view, _ in offers])


def _routers(view: MeshView) -> _Routers:
    """The subnet routers of each subnet that is shared in this mesh."""
    found: dict[Network, set[NodeKey]] = {}
    for node in view.facts.shares:
        for share in view.subnets_of(node):
            found.setdefault(share.network, set()).add(node)
    for node in sorted(authors(view.facts.annexes, is_for_routes)):
        if node not in view.table:
            continue
        for subnet in ipv6_shares(view, node):
            found.setdefault(subnet, set()).add(node)
    return found


def _meshes_routed_into(subnet: Network, views: list[MeshView]) -> list[MeshView]:
    if not isinstance(subnet, IPv4Network):
        return [view for view in views if any(route.prefix.subnet_of(subnet) for route in view.chosen_routes)]
    # As in `actors/host/plan.py`, the first mesh with a route wins.
    for view in views:
        if view.routes is not None and subnet in view.routes.beyond:
            return [view]
    return []


def _notes(subnet: Network, views: list[MeshView]) -> Iterator[Problem]:
    winners = _meshes_routed_into(subnet, views)
    if not winners:
        return
    meshes = first_few(view.name for view in views)
    used = first_few(view.name for view in winners)
    message = f"{subnet} is shared in {meshes}, and this host routes it into {used}"

    mapped = []
    for view in views:
        if view is winners[0]:
            continue
        for (_, network), mapped_subnet in view.facts.sites.mapped_subnets.items():
            if network == subnet:
                mapped.append(f"{mapped_subnet} in {view.name}")
    if mapped:
        yield SUBNET_IN_TWO_MESHES.problem(message, "mapped", mapped=first_few(mapped), subnet=subnet, mesh=used)
    else:
        yield SUBNET_IN_TWO_MESHES.problem(message, subnet=subnet, mesh=winners[0].name)
