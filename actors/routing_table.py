"""Runs the path-vector routing of all meshes (`smeg.routing.core`) as an actor."""

from __future__ import annotations

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor
from smeg.errors import Problem
from smeg.routing.core import RoutingTable


class RoutingTableActor(CoreActor):
    kind = ActorKind.ROUTING
    core: RoutingTable

    def problems_by_mesh(self) -> dict[str, list[Problem]]:
        return self.core.problems_by_mesh()
