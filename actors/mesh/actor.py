"""Runs this node's own actions in one mesh (`actors.mesh.core`), such as joining, inviting and leaving, as an actor."""

from actors.mesh.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import CoreActor


class MeshActor(CoreActor[Inbox, Outbox]):
    kind = ActorKind.MESH
