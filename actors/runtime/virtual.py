"""Runs all actors of all simulated hosts on one thread: a deterministic discrete-event simulation in virtual time.

The delivery order is drawn from a seed. Equal seeds give equal traces, in any process and under any hash seed. A
failing actor fails the run, unless `VirtualRuntime.tolerant` is set.
"""

import gc
import itertools
import math
import operator
from collections.abc import Callable
from dataclasses import fields, is_dataclass
from hashlib import blake2b
from heapq import heappop, heappush
from random import Random
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import astuple

from actors.runtime.address import Address, Addressable
from actors.runtime.inbox import WaitingMessages
from smeg.messages import FactsChanged, Tick

WALL_START = 1_800_000_000
"""The Unix time at virtual time 0."""
MAX_EVENTS_AT_ONCE = 1_000_000
"""Events at one instant that count as a livelock. The limit is high, because ten thousand nodes may start at once."""


class Processor(Protocol):
    """Models a host's CPU: decides how much virtual time its actors need for their messages."""

    def handled(self, actor: Addressable, message: object) -> None:
        """Charge the CPU time for a message that the actor is about to handle."""

    def wait_of(self, actor: Addressable) -> float:
        """The seconds until the actor may get the CPU; 0 if it can handle its next message now."""


class VirtualInbox:
    """An actor's mailbox and timer (`address.Address`). It is in the runtime's `ready` list while it can run."""

    __slots__ = (
        "_awaits_cpu",
        "_deadline",
        "_is_ready",
        "_is_tick_waiting",
        "_timer",
        "_waiting",
        "actor",
        "actor_id",
        "alive",
        "host",
        "peak",
        "watched",
    )

    def __init__(self, host: VirtualHost, actor: Addressable) -> None:
        self.actor = actor
        self.actor_id = 0
        self.alive = True
        self.peak = 0
        """The largest number of messages that ever waited."""
        self.watched: tuple[int, ...] = ()
        self.host = host
        self._deadline: float | None = None
        """When the actor wants a `Tick`, by the host's clock."""
        self._timer: float | None = None
        """When the runtime next calls `_fire` for this inbox, by the same clock."""
        self._is_ready = False
        self._awaits_cpu = False
        self._is_tick_waiting = False
        """Whether a `Tick` is queued. Without a simulated CPU it stays False, since ticks are handled at once."""
        self._waiting = WaitingMessages()

    @property
    def waiting(self) -> int:
        return len(self._waiting)

    @property
    def dropped(self) -> int:
        return self._waiting.dropped

    @property
    def current_message(self) -> None:
        """Always None, because a simulated actor never hangs in a message."""

    def tell(self, message: object) -> None:
        if not self.alive or not self._waiting.put(message):
            return
        self.peak = max(self.peak, len(self._waiting))
        if not self._is_ready:
            self._schedule()

    def _schedule(self) -> None:
        if not self._awaits_cpu and not self.host.stopped:
            self._is_ready = True
            self.host.runtime.ready.append(self)

    def _wait_for_cpu(self, processor: Processor) -> None:
        wait = processor.wait_of(self.actor)
        self._awaits_cpu = wait > 0
        if self._awaits_cpu:
            self.host.runtime.call(self.host.runtime.time + wait, self._wait_for_cpu, processor)
        else:
            self.resume()

    def suspend(self) -> None:
        self._is_ready = False
        self.host.runtime.ready.remove(self)

    def resume(self) -> None:
        if self._waiting and not self._is_ready:
            self._schedule()

    def arm(self, deadline: float | None) -> None:
        # If the deadline moves to a later time, the old timer stays, and checks the deadline when it fires.
        if deadline == self._deadline:
            return
        self._deadline = deadline
        if deadline is not None and (self._timer is None or deadline < self._timer):
            self._set_timer(deadline)

    def _set_timer(self, deadline: float) -> None:
        self._timer = deadline
        runtime = self.host.runtime
        runtime.call(max(self.host.when(deadline), runtime.time), self._fire, deadline)

    def _fire(self, timer: float) -> None:
        if self._timer != timer:
            return
        self._timer = None
        deadline = self._deadline
        if deadline is None or not self.alive:
            return
        if deadline > self.host.now():
            self._set_timer(deadline)
            return
        self._deadline = None
        if not self._is_tick_waiting:
            self._is_tick_waiting = self.host.processor is not None
            self.tell(Tick())

    def reset_timer(self) -> None:
        """The host's clock runs at another rate now, so set the timer again."""
        if self._deadline is not None:
            self._set_timer(self._deadline)

    def watch(self, descriptors: tuple[int, ...]) -> None:
        """Nothing is polled in virtual time. The simulator sends `Readable` itself."""
        self.watched = descriptors

    def step(self) -> bool:
        """Let the actor handle one message. If it returns False, the caller has to remove this inbox from `ready`."""
        if self.alive:
            message = self._waiting.take()
            host = self.host
            if host.runtime.tracing:
                host.runtime.add_to_trace(host.name, self.actor.name, message)
            if host.runtime.recorder is not None:
                host.runtime.recorder(host.name, self.actor.name, message)
            if (processor := host.processor) is None:
                self.actor.receive(message)
            else:
                if type(message) is Tick:
                    self._is_tick_waiting = False
                processor.handled(self.actor, message)
                self.actor.receive(message)
                self._wait_for_cpu(processor)
        if not self.alive:
            self._waiting.clear()
        if self._awaits_cpu or not self._waiting:
            self._is_ready = False
        return self._is_ready


class VirtualHost:
    """The runtime as one simulated machine sees it. Implements `runtime.Runtime`."""

    def __init__(self, runtime: VirtualRuntime, name: str) -> None:
        self.runtime = runtime
        self.name = name
        self.offset = 0.0
        """Virtual time at which this host's monotonic clock was 0."""
        self.rate = 1.0
        """The seconds that this clock counts in one virtual second. See `drift`."""
        self.wall_error = 0.0
        """The seconds by which the host's wall clock is ahead."""
        self.stopped = False
        self.processor: Processor | None = None
        """None if messages take no virtual time."""
        self._inboxes: list[VirtualInbox] = []
        self._entropy: Random | None = None
        self._generator_count = 0

    def now(self) -> float:
        return (self.runtime.time - self.offset) * self.rate

    def when(self, now: float) -> float:
        """The first virtual time at which this host's clock says `now`."""
        at = now / self.rate + self.offset
        while (at - self.offset) * self.rate < now:
            # With a time that was rounded down, a timer would fire too early, again and again.
            at = math.nextafter(at, math.inf)
        return at

    def wall(self) -> int:
        return WALL_START + math.floor(self.runtime.time + self.wall_error)

    def random(self, name: str) -> Random:
        self._generator_count += 1
        return Random(f"{self.runtime.seed}/{self.name}/{name}/{self._generator_count}")

    def entropy(self, size: int) -> bytes:
        if self._entropy is None:
            self._entropy = Random(f"{self.runtime.seed}/{self.name}/entropy")
        return self._entropy.randbytes(size)

    def address(self, actor: Addressable) -> VirtualInbox:
        inbox = VirtualInbox(self, actor)
        self._inboxes.append(inbox)
        return inbox

    def start(self, actor: Addressable) -> Address:
        return actor.address

    def failed(self, name: str, failure: Exception) -> None:
        if not self.runtime.tolerant:
            self.runtime.failures.append((f"{name} on {self.name}", failure))

    def log(self, level: str, event: str, **fields: object) -> None:
        pass

    @property
    def deepest_inbox(self) -> int:
        """The most messages that ever waited for one actor, since the start or the last crash."""
        return max((inbox.peak for inbox in self._inboxes), default=0)

    @property
    def actors(self) -> list[Addressable]:
        return [inbox.actor for inbox in self._inboxes if inbox.alive]

    def drift(self, rate: float) -> None:
        """Let the host's monotonic clock count `rate` seconds in a second from now on. The clock does not jump."""
        now = self.now()
        self.rate = rate
        self.offset = self.runtime.time - now / rate
        for inbox in self._inboxes:
            inbox.reset_timer()

    def stop(self) -> None:
        """Pause all actors, like SIGSTOP. Messages queue up, with at most one tick each. Actors must not call this."""
        self.stopped = True
        for inbox in [each for each in self.runtime.ready if each.host is self]:
            inbox.suspend()

    def resume(self) -> None:
        self.stopped = False
        for inbox in self._inboxes:
            inbox.resume()

    def crash(self) -> None:
        """End all actors at once. No hook runs, and nothing is sent."""
        for inbox in self._inboxes:
            inbox.alive = False
        self._inboxes.clear()
        self.stopped = False


class VirtualRuntime:
    """The virtual clock, the order of events and the random numbers of a whole run."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.time = 0.0
        self.tracing = True
        """Whether every delivery is added to `trace`. Runs are faster without it."""
        self.recorder: Callable[[str, str, object], None] | None = None
        """Is called with the host, the actor and the message of every delivery."""
        self.tolerant = False
        """Whether actors may fail. For runs that test supervision."""
        self.max_events_at_once = MAX_EVENTS_AT_ONCE
        self.failures: list[tuple[str, Exception]] = []
        self.delivered = 0
        self._random = Random(f"{seed}/order").random
        self.ready: list[VirtualInbox] = []
        self._events: list[tuple[float, int, Callable[[Any], None], Any]] = []
        """A min-heap of (time, sequence number, function, argument). Plain tuples are the fastest."""
        self._event_numbers = itertools.count()
        self._trace = blake2b(digest_size=16)

    def host(self, name: str) -> VirtualHost:
        return VirtualHost(self, name)

    def at(self, time: float, event: Callable[[], None]) -> None:
        """Call `event` at this virtual time. Events with the same time run in the order in which they were added."""
        self.call(max(time, self.time), operator.call, event)

    def call(self, time: float, event: Callable[[Any], None], argument: Any) -> None:
        """Like `at`, but needs no closure for the argument. `time` must not be in the past."""
        heappush(self._events, (time, next(self._event_numbers), event, argument))

    def run(self, until: float, stop: Callable[[], bool] | None = None) -> bool:
        """Run until the virtual time `until`, or until `stop()` is true after an event. Returns `stop()`.

        Raises an exception for the first failure of an actor, and if timers keep firing while no time passes.
        """
        was_gc_enabled = gc.isenabled()
        # Hardly any object here is in a reference cycle, and searching for cycles takes as long as everything else.
        gc.disable()
        try:
            return self._run(until, stop)
        finally:
            if was_gc_enabled:
                gc.enable()

    def _run(self, until: float, stop: Callable[[], bool] | None) -> bool:
        events = self._events
        ready = self.ready
        events_at_once = 0
        while True:
            if ready:
                self._drain()
            if stop is not None and stop():
                return True
            if not events or events[0][0] > until:
                self.time = max(self.time, until)
                return stop is not None and stop()
            time, _, call, argument = heappop(events)
            if time > self.time:
                self.time = time
                events_at_once = 0
            else:
                events_at_once += 1
                if events_at_once > self.max_events_at_once:
                    instant = f"{self.time:.3f} s, seed {self.seed}"
                    raise RuntimeError(f"time stands still at {instant}: a deadline lies in the past")
            call(argument)

    def _drain(self) -> None:
        """Deliver all waiting messages, each to a randomly chosen ready actor."""
        ready = self.ready
        random = self._random
        while ready:
            count = len(ready)
            index = int(random() * count) if count > 1 else 0
            is_still_ready = ready[index].step()
            self.delivered += 1
            if not is_still_ready:
                ready[index] = ready[-1]  # Swap-remove, in constant time.
                ready.pop()
            if self.failures:
                name, failure = self.failures.pop()
                raise RuntimeError(f"{name} failed at {self.time:.3f} s, seed {self.seed}") from failure

    def add_to_trace(self, host: str, actor: str, message: object) -> None:
        self._trace.update(f"{self.time:.9f} {host} {actor} {describe(message)}\n".encode())

    @property
    def trace(self) -> str:
        """A digest of all deliveries so far, with their receivers and times."""
        return self._trace.hexdigest()


def describe(message: object) -> str:
    """A message as text that is the same in every process. Sets and maps are sorted, and secrets are left out."""
    if isinstance(message, FactsChanged):
        # Leave out the lazily derived values, and the members, which `MembersChanged` has.
        facts, settings = message.facts, message.facts.settings
        return describe((facts.wall, facts.annexes, settings.documents, settings.clock, settings.loss))
    if is_dataclass(message) and not isinstance(message, type):
        parts = ",".join(describe(getattr(message, item.name)) for item in fields(message) if item.repr)
        return f"{type(message).__name__}({parts})"
    if isinstance(message, Struct):
        return f"{type(message).__name__}({','.join(map(describe, astuple(message)))})"
    if isinstance(message, (set, frozenset)):
        return "{" + ",".join(sorted(map(describe, message))) + "}"
    if isinstance(message, (tuple, list)):
        return "[" + ",".join(map(describe, message)) + "]"
    if hasattr(message, "items"):
        return "{" + ",".join(sorted(f"{describe(key)}:{describe(value)}" for key, value in message.items())) + "}"
    return repr(message)
