"""Declares the commands that make this node a bridge, which routes IPv6 between some of its meshes."""

from typing import Literal, NotRequired, TypedDict

from smeg.commands.declaration import Command, Http
from smeg.commands.values import Changed, MeshName, NoArguments, ProblemRow


class BridgedMesh(MeshName):
    prefix: str
    """The IPv6 network of the mesh."""
    bridged: bool
    """Whether this node is set to bridge the mesh. That has an effect only together with another mesh."""
    configured: bool
    """Whether the key `advertiseRoutes` decides that, so that no command can change it."""
    admin: bool
    """Whether this node is an admin of the mesh."""


class BridgeDirection(TypedDict):
    source: BridgedMesh
    destination: BridgedMesh
    state: Literal["open", "limited", "denied", "filtered", "guest", "unknown"]
    """`open` if the destination has no access rules, `limited` if a rule there admits the source, and `denied` if none
    does. `filtered` if this node's `exportRoutes` withholds the route to either mesh, `guest` if it is a guest in
    either, and `unknown` while either is not running."""


class BridgeList(TypedDict):
    meshes: list[BridgedMesh]
    """All meshes of this node."""
    directions: list[BridgeDirection]
    """For each ordered pair of bridged meshes, whether connections can be opened through this node."""
    problems: list[ProblemRow]
    """The problems of `status` that keep this host from forwarding."""


BRIDGES = Command(
    "bridges", NoArguments, BridgeList, "The meshes that this node bridges, and what stands between them.",
    actor="control", access="viewers", requires=("members",), http=Http("GET /bridges"),
)  # fmt: skip


class BridgeRequest(TypedDict):
    on: bool
    meshes: NotRequired[list[str]]
    """The names or ids of meshes. Default: all that this node is in now."""


BRIDGE = Command(
    "bridge", BridgeRequest, Changed, "Start or stop routing between meshes of this node.",
    actor="node", effect="update",
)  # fmt: skip
