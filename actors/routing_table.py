"""The actor of the routes of all meshes: owns `smeg.routing.core.RoutingTable`."""

from __future__ import annotations

from actors.address import ActorKind
from actors.base import CoreActor


class RoutingTableActor(CoreActor):
    kind = ActorKind.ROUTING
