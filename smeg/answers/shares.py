"""The answer of `shares`: the networks behind members that this node can reach."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from smeg.answers.mesh_view import MeshView
from smeg.answers.withheld import withheld_in
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model import ipv4
from smeg.model.advertised_routes import may_advertise
from smeg.model.load_sharing import DEFAULT
from smeg.model.route_policy import RoutePolicy
from smeg.model.shared_here import read_network
from smeg.model.shares import holders, may_ask_for_ipv4, range_of, shares
from smeg.routing.advertisement_labels import networks_behind


def shares_answer(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy, networks: object) -> dict[str, Any]:
    """For each mesh, the answer says whether all members have IPv4 addresses, whether this node may ask for that, and
    whether it may share all of `networks`. `exported` says whether `exportRoutes` lets the first of them in.
    `withheld` has the networks that members are set to share, but cannot at the moment. Raises `LocalError` if one of
    `networks` is invalid."""
    wanted = [read_network(str(each)) for each in networks] if isinstance(networks, list) else []
    meshes = [
        {
            **view.reference,
            "prefix": str(overlay_prefix(view.id)),
            "ipv4_network": str(view.ipv4.network),
            "may_share": _may_share(view, own, wanted),
            "exported": not wanted or policy.of(view.id, view.name).exports.passes(wanted[0]),
            "ipv4_for_all": view.ipv4.for_all or policy.ipv4_for_all,
            "may_ask_for_ipv4": own in view.table and may_ask_for_ipv4(view.table[own].certified.grant),
        }
        for view in views
    ]
    rows = [row for view in views for row in _rows(view, own, policy)]
    withheld = [
        {"network": str(ipv4.plain(each.prefix)), **_member(view, each.node, own), "reason": each.reason}
        for view in views
        for each in withheld_in(view)
        if each.prefix != DEFAULT
    ]
    return {"shares": rows, "withheld": withheld, "meshes": meshes}


def _member(view: MeshView, key: NodeKey, own: NodeKey) -> dict[str, str]:
    return view.advertiser(key) | ({"state": "self"} if key == own else {})


def _may_share(view: MeshView, own: NodeKey, networks: Collection[IPv4Network | IPv6Network]) -> bool:
    if own not in view.table or not networks:
        return False
    grant = view.table[own].certified.grant
    return all(may_advertise(grant, ipv4.read(str(network))) for network in networks)


def _rows(view: MeshView, own: NodeKey, policy: RoutePolicy) -> Iterator[dict[str, Any]]:
    """Of an IPv6 network, only its own member knows whether it goes both ways."""
    imports = policy.of(view.id, view.name).imports
    annexes, routes = view.member_annexes, view.routes
    used = {(ipv4.plain(route.prefix), route.via) for route in routes.ipv4} if routes is not None else set()
    used |= {(route.prefix, route.via) for route in view.chosen_routes}
    found, mesh = shares(view.table, annexes), view.ipv4.network
    ranges = holders(found)
    for key in sorted(annexes.keys() & view.table.keys()):
        member = _member(view, key, own)
        for share in found.get(key, ()):
            part = range_of(mesh, share) if ranges.get(share.range) == share.location else None
            is_used = (share.network, key) in used or (part, key) in used
            details = {"range": str(part or ""), "site": share.site, "translated": share.translated, "used": is_used}
            options = {"both_ways": share.both_ways, "declined": key != own and not imports.passes(share.network)}
            yield {"network": str(share.network), **member, **details, **options}
        for prefix in networks_behind(key, annexes[key]):
            if may_advertise(view.table[key].certified.grant, prefix):
                details = {"range": "", "site": "", "translated": False, "used": (prefix, key) in used}
                both_ways, declined = (
                    key == own and prefix in policy.both_ways,
                    key != own and not imports.passes(prefix),
                )
                yield {"network": str(prefix), **member, **details, "both_ways": both_ways, "declined": declined}
