"""The runtime of the daemon, with real clocks and random numbers from the operating system.

Pykka runs each actor on a thread of its own (`ActorThread`). One more thread waits for all sockets and timers, and
sends the actors `Readable` and `Tick` (`Poller`).
"""

from __future__ import annotations

import os
import random
import select
import threading
import time
from contextlib import suppress
from math import inf

import pykka

from actors.runtimes.address import Address, Addressable, Work
from actors.runtimes.inbox import WaitingMessages
from actors.runtimes.logs import log
from smeg.core import Message
from smeg.edges.system.timer import Timer
from smeg.errors import LocalError
from smeg.messages import Readable, Tick

MAX_WAIT = 3600.0
"""Seconds that the poller waits at most."""
ONE_SHOT = select.EPOLLIN | select.EPOLLONESHOT


class ThreadInbox:
    """Passes messages to the thread of one actor. See `address.Address`."""

    def __init__(self, poller: Poller) -> None:
        self.actor_id = 0
        self.alive = True
        self.tick_pending = False
        """Whether a `Tick` is in the inbox. The actor sets its next deadline after it has handled that."""
        self.thread: pykka.ActorRef[ActorThread] | None = None
        """None until the actor is started."""
        self._poller = poller
        self._lock = threading.Lock()
        self._inbox = WaitingMessages()
        self._is_awake = False
        """Whether the thread will look into the inbox without being woken."""
        self._taken = 0
        self._handling: tuple[str, int] | None = None
        """The type of the message that was taken and is not done, and the processor clock of the actor's thread."""

    @property
    def waiting(self) -> int:
        with self._lock:
            return len(self._inbox)

    @property
    def dropped(self) -> int:
        return self._inbox.dropped

    @property
    def work(self) -> Work | None:
        # The clock ends with its thread, which cannot get past `done` meanwhile.
        with self._lock:
            if self._handling is None:
                return None
            message, clock = self._handling
            return Work(self._taken, message, time.clock_gettime(clock))

    def tell(self, message: Message) -> None:
        if self.thread is None or not self.alive:
            return
        with self._lock:
            self._inbox.put(message)
            was_awake, self._is_awake = self._is_awake, True
        if not was_awake:
            # Pykka's own queue only wakes the thread, once for each burst of messages.
            with suppress(pykka.ActorDeadError):
                self.thread.tell(None)

    def take(self) -> Message | None:
        """The next message, which the actor is about to handle. After None, the next message wakes the thread."""
        with self._lock:
            if not self._inbox:
                self._is_awake = False
                return None
            message = self._inbox.take()
            self._taken += 1
            self._handling = type(message).__name__, time.pthread_getcpuclockid(threading.get_ident())
        if isinstance(message, Tick):
            self.tick_pending = False
        return message

    def done(self) -> None:
        """The actor has handled the message."""
        with self._lock:
            self._handling = None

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

    def on_receive(self, _: None) -> None:
        inbox = self._inbox
        while inbox.alive and (message := inbox.take()) is not None:
            try:
                self._actor.receive(message)
            finally:
                inbox.done()
            if not inbox.alive:
                self.stop()
            elif isinstance(message, Readable):
                self._poller.watch_again(inbox, message.descriptors)


class Poller:
    """The one thread that waits for descriptors and deadlines. It only sends messages. Any thread may call the
    methods."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._deadlines: dict[ThreadInbox, float] = {}
        self._owners: dict[int, ThreadInbox] = {}
        """The actor that watches each descriptor."""
        self._timer = Timer()
        self._wakes_at = inf
        """The earliest deadline, to which the timer is set."""
        self._epoll = select.epoll()
        self._epoll.register(self._timer.descriptor, select.EPOLLIN)
        threading.Thread(target=self._run, name="poller", daemon=True).start()

    def arm(self, address: ThreadInbox, deadline: float | None) -> None:
        """Send one `Tick` at this time, in monotonic seconds, and none at the time that was set before."""
        with self._lock:
            before = self._deadlines.pop(address, inf)
            if deadline is None or address.tick_pending:
                deadline = inf
            else:
                self._deadlines[address] = deadline
            if deadline != before and min(deadline, before) <= self._wakes_at:
                self._set_timer()

    def _set_timer(self) -> None:
        self._wakes_at = min(self._deadlines.values(), default=inf)
        self._timer.set(max(0.0, min(self._wakes_at - time.monotonic(), MAX_WAIT)))

    def watch(self, address: ThreadInbox, descriptors: tuple[int, ...]) -> None:
        """Send a `Readable` when one of these descriptors can be read, and then none until `watch_again`."""
        with self._lock:
            for each in [each for each, owner in self._owners.items() if owner is address]:
                del self._owners[each]
                # The descriptor may be closed already.
                with suppress(OSError):
                    self._epoll.unregister(each)
            for each in descriptors:
                self._owners[each] = address
                self._epoll.register(each, ONE_SHOT)

    def watch_again(self, address: ThreadInbox, descriptors: frozenset[int]) -> None:
        """The actor has read what it wanted from these descriptors."""
        with self._lock:
            for each in descriptors:
                if self._owners.get(each) is address:
                    self._epoll.modify(each, ONE_SHOT)

    def _run(self) -> None:
        while True:
            readable: dict[ThreadInbox, set[int]] = {}
            for each, _ in self._epoll.poll():
                if each == self._timer.descriptor:
                    for address in self._due():
                        address.tell(Tick())
                elif (owner := self._owners.get(each)) is not None:
                    readable.setdefault(owner, set()).add(each)
            for address, descriptors in readable.items():
                address.tell(Readable(frozenset(descriptors)))

    def _due(self) -> list[ThreadInbox]:
        """The actors whose deadline has come."""
        with self._lock:
            now = time.monotonic()
            due = [address for address, deadline in self._deadlines.items() if deadline <= now]
            for address in due:
                del self._deadlines[address]
                address.tick_pending = True
            self._set_timer()
        return due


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
