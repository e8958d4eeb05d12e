"""Runs this node's own actions in one mesh (`smeg.local.core`), such as joining, inviting and leaving, as an actor."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class MeshActor(CoreActor):
    kind = ActorKind.MESH
