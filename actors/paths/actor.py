"""Runs the negotiation of paths and preshared keys with a mesh's members (`actors.paths.core`) as an actor."""

from actors.paths.core import Paths
from actors.paths.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import CoreActor


class PathsActor(CoreActor[Inbox, Outbox]):
    kind = ActorKind.PATHS
    core: Paths

    def release(self) -> None:
        self.emit(self.core.end())
