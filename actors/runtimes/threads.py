"""Runs the daemon's actors on threads, with real clocks and random numbers from the operating system.

Pykka gives each actor a thread (`ActorThread`). The thread waits in one `epoll` for the actor's messages, sockets and
deadline, and turns the last two into `Readable` and `Tick`.

Waking a thread costs more than sending a heartbeat. So while the Gossip actor is idle, the actors in `INLINE_RUNNERS`
run it inline, on their own thread, for a few messages. `_run_lock` keeps two threads from running one actor at once.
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

from actors.runtimes.address import ActorKind, Address, Addressable, CurrentMessage
from actors.runtimes.inbox import WaitingMessages
from actors.runtimes.logs import log
from smeg.core import Message
from smeg.errors import LocalError
from smeg.messages import Readable, Tick

MAX_WAIT = 3600.0  # seconds
_AT_ONCE = 0.0
"""A monotonic time that is always in the past."""
INLINE_RUNNERS = frozenset({ActorKind.HEARTBEAT, ActorKind.PATHS})
"""These actors never block, so they can defer waking the Gossip actor until they have handled their own messages. If
Gossip hangs on their thread, nothing more is lost, because they cannot work without Gossip anyway."""
MAX_INLINE_MESSAGES = 4
"""If more messages wait for Gossip, its own thread handles them."""


class _ThisThread(threading.local):
    runs_gossip_inline = False
    deferred_gossip: ThreadInbox | None = None
    """The Gossip actor's inbox, if this thread has put a message into it without waking its thread."""


_this_thread = _ThisThread()


class ThreadInbox:
    """The mailbox and event loop of one actor. Implements `address.Address`."""

    def __init__(self, actor: Addressable) -> None:
        self.actor_id = 0
        self.alive = True
        self._actor = actor
        self._run_lock = threading.Lock()
        self._deadline = inf
        self._descriptors: tuple[int, ...] = ()
        self._epoll = select.epoll()
        self._eventfd: int | None = None
        """Wakes the actor's thread. None before the actor's start and after its end."""
        self._eventfd_lock = threading.Lock()
        self._lock = threading.Lock()
        """Guards the attributes below."""
        self._inbox = WaitingMessages()
        self._sleeps_until: float | None = None
        """When the actor's thread wakes up by itself. None while it is awake."""
        self._messages_taken = 0
        self._handling: tuple[str, int] | None = None
        """The type of the message in progress, and the CPU clock id of the thread that handles it."""

    @property
    def waiting(self) -> int:
        with self._lock:
            return len(self._inbox)

    @property
    def dropped(self) -> int:
        return self._inbox.dropped

    @property
    def current_message(self) -> CurrentMessage | None:
        # A CPU clock is valid only while its thread lives. The lock keeps that thread from finishing.
        with self._lock:
            if self._handling is None:
                return None
            message, clock = self._handling
            return CurrentMessage(self._messages_taken, message, time.clock_gettime(clock))

    def tell(self, message: Message) -> None:
        if self._eventfd is None or not self.alive:
            return
        with self._lock:
            self._inbox.put(message)
        may_defer = self._actor.kind is ActorKind.GOSSIP and _this_thread.runs_gossip_inline
        if may_defer and _this_thread.deferred_gossip in (None, self):
            _this_thread.deferred_gossip = self
        else:
            self.wake_by(_AT_ONCE)

    def arm(self, deadline: float | None) -> None:
        self._deadline = inf if deadline is None else deadline

    def watch(self, descriptors: tuple[int, ...]) -> None:
        for each in self._descriptors:
            # The descriptor may be closed already.
            with suppress(OSError):
                self._epoll.unregister(each)
        self._descriptors = descriptors
        for each in descriptors:
            self._epoll.register(each, select.EPOLLIN)

    def open(self) -> None:
        """Accept messages from now on."""
        self._eventfd = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        # Edge-triggered: each write wakes the thread, so the eventfd is never read.
        self._epoll.register(self._eventfd, select.EPOLLIN | select.EPOLLET)

    def run(self) -> None:
        assert self._eventfd is not None, "the inbox is open"
        _this_thread.runs_gossip_inline = self._actor.kind in INLINE_RUNNERS
        while self.alive:
            ready = self._wait()
            with self._run_lock:
                self._add_events(ready)
                self._handle_waiting()
            if (gossip := _this_thread.deferred_gossip) is not None:
                _this_thread.deferred_gossip = None
                gossip.run_inline()
        with self._run_lock, self._eventfd_lock:
            self._epoll.close()
            os.close(self._eventfd)
            self._eventfd = None

    def run_inline(self) -> None:
        """Run the actor on the calling thread if it is idle and has little to do. Leave the rest to its own thread."""
        if self.waiting <= MAX_INLINE_MESSAGES and self._run_lock.acquire(blocking=False):
            try:
                self._handle_waiting()
            finally:
                self._run_lock.release()
        self.wake_by(self._deadline if self.alive and not self.waiting else _AT_ONCE)

    def wake_by(self, at: float) -> None:
        """Wake the actor's thread, unless it will look at the inbox and the deadline by this time anyway."""
        with self._lock:
            if self._sleeps_until is None or self._sleeps_until <= at:
                return
            self._sleeps_until = None
        # Write outside `_lock`, on which the woken thread would block at once.
        with self._eventfd_lock:
            if self._eventfd is not None:
                os.eventfd_write(self._eventfd, 1)

    def _wait(self) -> list[tuple[int, int]]:
        """Wait for a message, a descriptor or the deadline. Returns the events of `epoll`."""
        timeout = 0.0
        with self._lock:
            if self.alive and not self._inbox:
                self._sleeps_until = self._deadline
                timeout = min(self._sleeps_until - time.monotonic(), MAX_WAIT)
        ready = self._epoll.poll(max(0.0, timeout)) if timeout > 0 or self._descriptors else []
        with self._lock:
            self._sleeps_until = None
        return ready

    def _add_events(self, ready: list[tuple[int, int]]) -> None:
        readable = frozenset(each for each, _ in ready if each in self._descriptors)
        with self._lock:
            if self._deadline <= time.monotonic():
                self._deadline = inf
                self._inbox.put(Tick())
            if readable:
                self._inbox.put(Readable(readable))

    def _handle_waiting(self) -> None:
        """Handle only the messages that wait now, so that later ones cannot starve sockets and the timer."""
        clock = time.pthread_getcpuclockid(threading.get_ident())
        for _ in range(self.waiting):
            if (gossip := _this_thread.deferred_gossip) is not None:
                # This thread has more work of its own, so wake the Gossip actor's thread after all.
                _this_thread.deferred_gossip = None
                gossip.wake_by(_AT_ONCE)
            with self._lock:
                if not self.alive or not self._inbox:
                    return
                message = self._inbox.take()
                self._messages_taken += 1
                self._handling = type(message).__name__, clock
            try:
                self._actor.receive(message)
            finally:
                with self._lock:
                    self._handling = None


class ActorThread(pykka.ThreadingActor):
    """Runs one actor. `Actor.receive` raises no exceptions, so pykka never has to handle a failure."""

    use_daemon_thread = True

    def __init__(self, inbox: ThreadInbox) -> None:
        super().__init__()
        self._inbox = inbox

    def on_start(self) -> None:
        self._inbox.run()
        self.stop()


class ThreadedRuntime:
    """Implements `runtime.Runtime`."""

    def now(self) -> float:
        return time.monotonic()

    def wall(self) -> int:
        return int(time.time())

    def random(self, name: str) -> random.Random:
        return random.Random(os.urandom(16))

    def entropy(self, size: int) -> bytes:
        return os.urandom(size)

    def address(self, actor: Addressable) -> ThreadInbox:
        return ThreadInbox(actor)

    def start(self, actor: Addressable) -> Address:
        inbox = actor.address
        assert isinstance(inbox, ThreadInbox), "this runtime has made it"
        inbox.open()
        ActorThread.start(inbox)
        return inbox

    def failed(self, name: str, failure: Exception) -> None:
        if isinstance(failure, LocalError):
            # This is not a bug, so a traceback would not help.
            problem = failure.problem
            log("error", "actor failed", {"actor": name, "code": problem.code, "problem": str(problem)})
        else:
            log("error", "actor failed", {"actor": name}, failure)

    def log(self, level: str, event: str, **fields: object) -> None:
        log(level, event, fields)
