"""Runs the negotiation of paths and preshared keys with a mesh's members (`smeg.paths.agreements.core`) as an actor."""

from __future__ import annotations

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor
from smeg.paths.agreements.core import Paths


class PathsActor(CoreActor):
    kind = ActorKind.PATHS
    core: Paths

    def release(self) -> None:
        self.emit(self.core.end())
