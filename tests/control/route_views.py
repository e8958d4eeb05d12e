"""The reports about routes that a node would give for a routing table."""

from typing import Any

from actors.control.reports.routes.route_reports import RouteReports
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.why.trace import Tracer
from smeg import messages as m
from smeg.model.routes.route_policy import RoutePolicy
from tests.helpers.builders import WALL
from tests.helpers.mesh_facts import facts_changed
from tests.routing_table.routed_meshes import PLAIN, Daemon, Meshes


def views(world: Meshes, daemon: Daemon) -> dict[str, MeshView]:
    """The views that the control actor of this daemon has of its meshes."""
    found: dict[str, MeshView] = {}
    dead = frozenset(other.key for other in world.daemons.values() if not other.alive)
    for label, mesh in world.meshes.items():
        if mesh.id not in daemon.credentials:
            continue
        view = found[mesh.id] = MeshView(mesh.id, label)
        facts = facts_changed(
            mesh.id, world.members(mesh.id), dict(world.annexes[mesh.id]), world.admin_documents(mesh.id)
        )
        snapshots = [
            m.MeshStarted(mesh.id, label, "", "smeg0"),
            *facts.with_new_parts(None),
            m.LivenessChanged(mesh.id, None, dead),
            *(each for each in (daemon.routes.get(mesh.id), daemon.advertisements.get(mesh.id)) if each is not None),
        ]
        for message in snapshots:
            view.update(message, daemon.key)
    return found


def reports(world: Meshes, label: str, policy: RoutePolicy = PLAIN) -> RouteReports:
    daemon = world.daemons[label]
    return RouteReports(daemon.key, views(world, daemon), daemon.table.decisions(), policy, WALL)


def why(world: Meshes, label: str, destination: str, policy: RoutePolicy = PLAIN) -> dict[str, Any]:
    return Tracer(reports(world, label, policy)).why(destination)
