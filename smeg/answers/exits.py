"""The answer of `exits`: the members that offer to be an exit, and what this node does with them."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from smeg.answers.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model import ipv4
from smeg.model.advertised_routes import may_advertise
from smeg.model.load_sharing import DEFAULT
from smeg.model.route_policy import RoutePolicy
from smeg.routing.advertisement_labels import advertised


def exits(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> dict[str, Any]:
    """`uses` and `offers` say what this node is set to do. `ipv4` says whether an exit carries IPv4, too.
    `may_offer` says whether this node's certificate allows it to be an exit in a mesh."""
    return {
        "uses": policy.uses_exit,
        "offers": policy.is_exit,
        "exits": [row for view in views for row in _exits(view, own)],
        "meshes": [{**view.reference, "may_offer": own in view.table and _may_be_exit(view, own)} for view in views],
    }


def _exits(view: MeshView, own: NodeKey) -> Iterator[dict[str, Any]]:
    used, annexes = {route.via for route in view.chosen_routes if route.prefix == DEFAULT}, view.member_annexes
    for key in sorted(annexes):
        if key != own and key in view.table and _may_be_exit(view, key) and DEFAULT in advertised(annexes[key]):
            yield {**view.advertiser(key), "used": key in used, "ipv4": ipv4.LABEL in annexes[key]}


def _may_be_exit(view: MeshView, key: NodeKey) -> bool:
    return may_advertise(view.table[key].certified.grant, DEFAULT)
