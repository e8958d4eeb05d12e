"""The actor of this node's own part in one mesh: owns `smeg.local.core.Mesh`."""

from __future__ import annotations

from actors.address import ActorKind
from actors.base import CoreActor


class MeshActor(CoreActor):
    kind = ActorKind.MESH
