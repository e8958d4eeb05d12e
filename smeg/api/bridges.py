"""Implements the REST operations that make this host a bridge between its meshes, and end that."""

from typing import TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.bridges import ChangedBridges, switch_bridge
from smeg.commands.declaration import Http
from smeg.commands.values import InMesh, NoArguments

router = APIRouter()


class BridgeMeshesRequest(TypedDict):
    meshes: list[str]
    """The names or ids of the meshes to add. An empty list means all that this node is in now."""


@operation(router, Http("PUT /bridges"))
def bridge_on(daemon: Daemon, arguments: BridgeMeshesRequest) -> ChangedBridges:
    """Route IPv6 between these meshes, and those that this node bridges already. Later meshes stay isolated."""
    return switch_bridge(daemon.ask, {"on": True, "meshes": arguments["meshes"]})


@operation(router, Http("DELETE /bridges"))
def bridge_off(daemon: Daemon, arguments: NoArguments) -> ChangedBridges:
    """Isolate all meshes of this node from each other."""
    return switch_bridge(daemon.ask, {"on": False})


@operation(router, Http("DELETE /meshes/{mesh}/bridge"))
def isolate_mesh(daemon: Daemon, arguments: InMesh) -> ChangedBridges:
    """Stop routing between this mesh and the others."""
    return switch_bridge(daemon.ask, {"on": False, "meshes": [arguments["mesh"]]})
