"""An actor that reports what it gets, for tests of the runtime with threads."""

import threading
from collections.abc import Callable, Iterable

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime

TIMEOUT = 60.0
"""Seconds that a test waits at most for something that has to happen."""


class Probe(Actor):
    """Handles messages as the test says. `got` grows in the actor's own thread, which notifies `news` each time."""

    kind = ActorKind.ROUTING

    def __init__(self, runtime: Runtime) -> None:
        super().__init__(runtime)
        self.got: list[object] = []
        self.threads: set[int] = set()
        self.news = threading.Condition()
        self.does: Callable[[object, float], Iterable[object]] = lambda message, now: []
        self.deadline: float | None = None
        self.closed = threading.Event()

    def handle(self, message: object, now: float) -> Iterable[object]:
        self.threads.add(threading.get_ident())
        out = list(self.does(message, now))
        with self.news:
            self.got.append(message)
            self.news.notify_all()
        return out

    def next_deadline(self) -> float | None:
        return self.deadline

    def close(self) -> None:
        self.address.watch(())
        self.closed.set()

    def wait(self, condition: Callable[[], bool]) -> bool:
        with self.news:
            return self.news.wait_for(condition, TIMEOUT)

    def count(self, kind: type) -> int:
        return sum(isinstance(message, kind) for message in self.got)
