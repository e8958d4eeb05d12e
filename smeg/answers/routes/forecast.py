"""The routes that the routing table would choose from the present state, or if some nodes were gone.

They are computed again for each question, by the same code as in the daemon. The daemon's own table also remembers
earlier states, so it can differ: after it has lost a route, it waits for a second before it uses a longer one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from smeg import messages as m
from smeg.answers.shared.mesh_view import MeshView
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.model.routes.route_policy import RoutePolicy
from smeg.replacing import replace
from smeg.routing.core import RoutingTable


class Forecast(Struct, frozen=True):
    table: RoutingTable
    routes: Mapping[str, m.RoutesChanged]
    """By mesh."""
    policy: RoutePolicy


def forecast(
    own: NodeKey, policy: RoutePolicy, views: Mapping[str, MeshView], without: Collection[NodeKey], wall: int
) -> Forecast:
    """`wall` is in seconds since 1970."""
    table = RoutingTable(own, policy, lambda: wall)
    for view in views.values():
        for message in _snapshots(view, frozenset(without)):
            table.handle(message, 0.0)
    routes = {message.mesh: message for message in table.settle(0.0) if isinstance(message, m.RoutesChanged)}
    return Forecast(table, routes, policy)


def _snapshots(view: MeshView, without: frozenset[NodeKey]) -> list[Message]:
    liveness = view.liveness or m.LivenessChanged(view.id, None, frozenset())
    liveness = replace(liveness, pruned=liveness.pruned | without)
    snapshots = (view.started, view.snapshot, view.admitted)
    return [liveness, *(message for message in snapshots if message is not None)]
