"""An actor that reports what it gets, for tests of the runtime with threads."""

import threading
from collections.abc import Callable, Iterable

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg.util.core import Message

TIMEOUT = 60.0
"""Seconds that a test waits at most for something that has to happen."""


class Probe(Actor):
    """Handles messages as the test says. `got` grows in the actor's own thread, which notifies `news` each time."""

    kind = ActorKind.ROUTING

    def __init__(self, runtime: Runtime) -> None:
        super().__init__(runtime)
        self.got: list[Message] = []
        self.threads: set[int] = set()
        self.news = threading.Condition()
        self.does: Callable[[Message, float], Iterable[Message]] = lambda message, now: []
        self.deadline: float | None = None
        self.closed = threading.Event()

    def handle(self, message: Message, now: float) -> Iterable[Message]:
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

    def count(self, kind: type[Message]) -> int:
        return sum(isinstance(message, kind) for message in self.got)
