"""The actor of this node's own part in one mesh: owns `smeg.local.core.Mesh`."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class MeshActor(CoreActor):
    kind = ActorKind.MESH
