"""The actor of one mesh's paths: owns `smeg.paths.agreements.core.Paths`."""

from __future__ import annotations

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor
from actors.runtimes.runtime import Runtime
from smeg.paths.agreements.core import Paths


class PathsActor(CoreActor):
    kind = ActorKind.PATHS

    def __init__(self, runtime: Runtime, mesh: str, core: Paths) -> None:
        super().__init__(runtime, mesh, core)
        self._paths = core

    def release(self) -> None:
        self.emit(self._paths.end())
