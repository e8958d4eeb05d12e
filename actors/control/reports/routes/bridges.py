"""Lists the meshes that this node bridges, and what keeps connections from crossing, for `smeg-cli bridge`."""

from collections.abc import Iterable
from ipaddress import IPv6Network
from itertools import permutations

from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.access import indexes
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import Kind, known_entities
from smeg.commands.bridges import BridgeDirection, BridgedMesh, BridgeList
from smeg.commands.values import ProblemRow
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.host import FORWARDING_DROPPED, NO_FORWARDING

_OBSTACLES = NO_FORWARDING.code, FORWARDING_DROPPED.code


def bridge_list(
    views: Iterable[MeshView], own: NodeKey, policy: RoutePolicy, problems: Iterable[ProblemRow], wall: int
) -> BridgeList:
    """`problems` are those of `status`."""
    by_name = sorted(views, key=lambda view: view.name)
    rows = {view.id: _mesh_row(view, own, policy) for view in by_name}
    bridged = [view for view in by_name if rows[view.id]["bridged"]]
    admitted = {view.id: _admitted_networks(view, wall) for view in bridged}

    def direction(source: MeshView, destination: MeshView) -> BridgeDirection:
        row: BridgeDirection = {"source": rows[source.id], "destination": rows[destination.id], "state": "denied"}
        networks = admitted[destination.id]
        if not (source.is_member and destination.is_member):
            row["state"] = "unknown"
        elif own in source.facts.guest_members or own in destination.facts.guest_members:
            row["state"] = "guest"
        elif not (_is_exported(source, destination, policy) and _is_exported(destination, source, policy)):
            row["state"] = "filtered"  # Replies need the route back.
        elif networks is None:
            row["state"] = "open"
        elif any(network.overlaps(overlay_prefix(source.id)) for network in networks):
            row["state"] = "limited"
        return row

    directions = [direction(*pair) for pair in permutations(bridged, 2)]
    obstacles = [each for each in problems if directions and each["code"] in _OBSTACLES]
    return {"meshes": list(rows.values()), "directions": directions, "problems": obstacles}


def _mesh_row(view: MeshView, own: NodeKey, policy: RoutePolicy) -> BridgedMesh:
    return {
        **view.reference,
        "prefix": str(overlay_prefix(view.id)),
        "bridged": policy.of(view.id, view.name).bridge,
        "configured": policy.of(view.id, view.name).is_bridge_configured,
        "admin": own in view.admin_nodes,
    }


def _is_exported(mesh: MeshView, into: MeshView, policy: RoutePolicy) -> bool:
    return policy.of(into.id, into.name).exports.permits(overlay_prefix(mesh.id))


def _admitted_networks(view: MeshView, wall: int) -> list[IPv6Network] | None:
    """The networks outside a mesh from which a rule allows anything. None if the mesh has no access rules."""
    rules = effective_rules(view.facts)
    if rules.signed.text is None:
        return None
    access = rules.access(known_entities(view.facts.at(wall)))
    outside = access.where(lambda entity: entity.kind is Kind.OUTSIDE)
    sources = {index for rule in access.resolved if rule.destinations for index in indexes(rule.sources & outside)}
    networks = (network for index in sources for network in access.entities[index].networks)
    return [network for network in networks if isinstance(network, IPv6Network)]
