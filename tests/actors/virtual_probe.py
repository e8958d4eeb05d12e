"""An actor that records what it gets, for tests of the virtual runtime."""

from collections.abc import Callable, Iterable
from typing import Any

from actors.runtime.address import ActorKind, Address
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.runtime.virtual import VirtualHost
from actors.runtime.wiring import ActorRegistry


class Probe(Actor):
    """An actor that handles messages as the test says, and records them."""

    kind = ActorKind.ROUTING

    def __init__(
        self, runtime: Runtime, does: Callable[[object, float], Iterable[object]] | None = None, mesh: str = ""
    ) -> None:
        super().__init__(runtime, mesh)
        self.does = does
        self.got: list[object] = []
        self.at: list[float] = []
        self.deadline: float | None = None
        self.settled = 0
        self.closed = 0

    def handle(self, message: object, now: float) -> Iterable[object]:
        self.got.append(message)
        self.at.append(now)
        return self.does(message, now) if self.does is not None else []

    def settle(self, now: float) -> Iterable[object]:
        self.settled += 1
        return []

    def next_deadline(self) -> float | None:
        return self.deadline

    def close(self) -> None:
        self.closed += 1


def started(host: VirtualHost, **keywords: Any) -> tuple[Probe, Address]:
    probe = Probe(host, **keywords)
    address = host.start(probe)
    address.tell(ActorRegistry(1, {}, {}))
    return probe, address
