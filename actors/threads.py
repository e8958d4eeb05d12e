"""The runtime of the daemon: pykka runs each actor on a thread of its own, with real clocks and random numbers from the
operating system."""

from __future__ import annotations

import os
import random
import threading
import time
from contextlib import suppress

import pykka

from actors.address import Address, Addressable
from actors.logs import log
from actors.poller import Poller
from actors.runtime import INBOX_BOUND, URGENT
from smeg.core import Message
from smeg.errors import LocalError
from smeg.messages import Readable, Tick


class ThreadInbox:
    """Passes messages to the thread of one actor. See `address.Address`."""

    def __init__(self, poller: Poller) -> None:
        self.actor_id = 0
        self.alive = True
        self.dropped = 0
        self.waiting = 0
        self.tick_pending = False
        self.thread: pykka.ActorRef[ActorThread] | None = None
        """None until the actor is started."""
        self._poller = poller
        self._lock = threading.Lock()

    def tell(self, message: Message) -> None:
        if self.thread is None or not self.alive:
            return
        with self._lock:
            if self.waiting >= INBOX_BOUND and not isinstance(message, URGENT):
                self.dropped += 1
                return
            self.waiting += 1
        with suppress(pykka.ActorDeadError):
            self.thread.tell(message)

    def dequeued(self, message: Message) -> None:
        """The actor is about to handle this message."""
        with self._lock:
            self.waiting -= 1
        if isinstance(message, Tick):
            self.tick_pending = False

    def arm(self, deadline: float | None) -> None:
        self._poller.arm(self, deadline)

    def watch(self, descriptors: tuple[int, ...]) -> None:
        self._poller.watch(self, descriptors)


class ActorThread(pykka.ThreadingActor):
    """Runs one actor. `Actor.receive` raises no exceptions, so pykka never has to handle a failure."""

    use_daemon_thread = True

    def __init__(self, actor: Addressable, inbox: ThreadInbox, poller: Poller) -> None:
        super().__init__()
        self._actor = actor
        self._inbox = inbox
        self._poller = poller

    def on_receive(self, message: Message) -> None:
        inbox = self._inbox
        if not inbox.alive:
            # These messages came after the actor had ended, but before pykka ends the thread.
            return
        inbox.dequeued(message)
        self._actor.receive(message)
        if not inbox.alive:
            self.stop()
        elif isinstance(message, Readable):
            self._poller.watch_again(inbox, message.descriptors)


class ThreadedRuntime:
    """See `runtime.Runtime`."""

    def __init__(self) -> None:
        self._poller = Poller()

    def now(self) -> float:
        return time.monotonic()

    def wall(self) -> int:
        return int(time.time())

    def random(self, name: str) -> random.Random:
        return random.Random(os.urandom(16))

    def entropy(self, size: int) -> bytes:
        return os.urandom(size)

    def address(self, actor: Addressable) -> ThreadInbox:
        return ThreadInbox(self._poller)

    def start(self, actor: Addressable) -> Address:
        inbox = actor.address
        assert isinstance(inbox, ThreadInbox), "this runtime has made it"
        inbox.thread = ActorThread.start(actor, inbox, self._poller)
        return inbox

    def failed(self, name: str, failure: Exception) -> None:
        if isinstance(failure, LocalError):
            # This is not a bug in the program, so a traceback would not help.
            problem = failure.problem
            log("error", "actor failed", {"actor": name, "code": problem.code, "problem": str(problem)})
        else:
            log("error", "actor failed", {"actor": name}, failure)

    def log(self, level: str, event: str, **fields: object) -> None:
        log(level, event, fields)
