"""Starts and stops single actors, and records which of them run, stop or have failed.

The supervisor is a plain object that belongs to `Node`, which decides what to start and when. It calls nothing back:
when its inbox is empty, `Node` looks at the state of the slots and takes the next step. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable
from math import inf

from msgspec import Struct, field

from actors.runtimes.address import Address
from actors.runtimes.base import Actor
from actors.runtimes.runtime import Runtime
from actors.runtimes.wiring import Slot, short_name
from smeg import messages as m
from smeg.backoff import Backoff
from smeg.core import Message
from smeg.errors import Problem
from smeg.problems.daemon import ACTOR_DOWN
from smeg.schedule import Schedule

DAY = 86400.0
STOP_TIMEOUT = 8.0
"""Seconds that an actor may take to stop while the daemon keeps running."""
MAX_PROBLEMS = 20
MAX_PENDING_REQUESTS = 256
"""Requests that are remembered for each actor. Control lets no more than this wait."""


class Child(Struct):
    """The actor in one slot, and the failures of the actors that were there before it."""

    backoff: Backoff
    address: Address | None = None
    """None after the actor has ended."""
    stop_deadline: float | None = None
    """Set while the actor is stopping. After this time it counts as ended."""
    was_released: bool = False
    """Whether the actor was sent `Release`, and has not failed."""
    restart_at: float | None = None
    """Set from a failure until the next start."""
    last_error: str = ""
    """Deleted after a day without another failure."""
    failed_at: float = 0.0
    fallback_replies: deque[m.Reply] = field(default_factory=lambda: deque(maxlen=MAX_PENDING_REQUESTS))
    """An error for each request that was forwarded to the actor. They are sent when it ends."""


class Supervisor:
    def __init__(self, runtime: Runtime, node: Address) -> None:
        self._runtime = runtime
        self._node = node
        self._children: dict[Slot, Child] = {}
        self._last_id = 0

    # The state of the slots.

    @property
    def slots(self) -> list[Slot]:
        return list(self._children)

    def running(self) -> dict[Slot, Address]:
        """The actors that have not ended, and were not asked to stop."""
        return {
            slot: child.address
            for slot, child in self._children.items()
            if child.address is not None and child.stop_deadline is None
        }

    def have_ended(self, slots: Collection[Slot]) -> bool:
        """Whether no actor runs or is still stopping in any of these slots."""
        return all(child.address is None for child in self._children_in(slots))

    def was_released(self, slot: Slot) -> bool:
        return slot in self._children and self._children[slot].was_released

    def restart_time(self, slot: Slot) -> float | None:
        """When the actor that has failed in this slot may be started again. None if none has failed."""
        return self._children[slot].restart_at if slot in self._children else None

    def slot_of(self, actor_id: int) -> Slot | None:
        """None if the actor already counts as ended."""
        for slot, child in self._children.items():
            if child.address is not None and child.address.actor_id == actor_id:
                return slot
        return None

    def states(self) -> tuple[m.ActorState, ...]:
        """The actors as `status` shows them."""
        return tuple(
            m.ActorState(
                short_name(slot),
                "running" if child.restart_at is None else "restarting",
                child.backoff.total,
                child.last_error,
            )
            for slot, child in self._children.items()
        )

    def problems(self) -> list[Problem]:
        """One for each actor that waits for its restart."""
        return [
            ACTOR_DOWN.problem(f"{short_name(slot)} is restarting: {child.last_error}")
            for slot, child in self._children.items()
            if child.restart_at is not None
        ]

    def _children_in(self, slots: Iterable[Slot]) -> list[Child]:
        return [self._children[slot] for slot in slots if slot in self._children]

    # Starting, and sending messages.

    def start(self, actor: Actor) -> Address:
        """The actor begins to work when it gets its first `ActorRegistry`."""
        slot = (actor.kind, actor.mesh)
        self._last_id += 1
        actor.address.actor_id = self._last_id
        actor.supervisor = self._node
        child = self._children.setdefault(slot, Child(Backoff(self._runtime.random(f"backoff {slot}"))))
        child.address = self._runtime.start(actor)
        child.was_released = False
        child.restart_at = None
        return child.address

    def tell(self, slot: Slot, message: Message) -> None:
        """Send a message to the actor in this slot, if it is running."""
        child = self._children.get(slot)
        if child is not None and child.address is not None and child.stop_deadline is None:
            child.address.tell(message)

    def forward(self, slot: Slot, request: Message, if_unanswered: Problem) -> list[Message]:
        """Pass a message with a `ticket` to the actor that has to answer it.

        If that actor is not running, or ends later, the answer is `if_unanswered`. So no command times out because an
        actor has failed. Control ignores this answer if the actor has sent its own.
        """
        fallback = m.Reply(request.ticket, problem=if_unanswered)
        if slot not in self.running():
            return [fallback]
        self._children[slot].fallback_replies.append(fallback)
        self.tell(slot, request)
        return []

    # Stopping.

    def release(self, slots: Collection[Slot]) -> None:
        """Make these actors remove what they hold outside the process. Actors that are stopping are skipped."""
        for slot in [slot for slot in self.running() if slot in slots]:
            self._children[slot].was_released = True
            self.tell(slot, m.Release())

    def stop(self, slots: Collection[Slot], deadline: float) -> None:
        """Ask these actors to stop. A second call can only bring the deadline forward."""
        for child in self._children_in(slots):
            if child.stop_deadline is not None:
                child.stop_deadline = min(child.stop_deadline, deadline)
            elif child.address is not None:
                child.stop_deadline = deadline
                child.address.tell(m.Stop())

    def replace(self, slot: Slot, now: float) -> None:
        """Stop an actor whose settings have changed. If it has failed, its successor need not wait any longer."""
        self.release([slot])
        self.stop([slot], now + STOP_TIMEOUT)
        if self.restart_time(slot) is not None:
            self._children[slot].restart_at = now

    def ended(self, slot: Slot) -> list[Message]:
        """The actor has ended. Returns the answers to the requests that it may have left open."""
        child = self._children[slot]
        child.address = None
        child.stop_deadline = None
        replies: list[Message] = list(child.fallback_replies)
        child.fallback_replies.clear()
        return replies

    def failed(self, slot: Slot, problem: Problem, now: float) -> list[Message]:
        """Like `ended`, and sets the `restart_time`. The wait grows with each failure."""
        child = self._children[slot]
        child.was_released = False
        child.last_error = problem.message
        child.failed_at = now
        child.restart_at = now + child.backoff.failed(now)
        return self.ended(slot)

    def forget(self, slots: Iterable[Slot]) -> None:
        """No actor will run in these slots again."""
        for slot in slots:
            self._children.pop(slot, None)

    def act(self, schedule: Schedule) -> list[Message]:
        """Give up on actors that have not stopped in time, and let old errors expire."""
        out: list[Message] = []
        for slot, child in self._children.items():
            if schedule.is_due(child.stop_deadline):
                event = "actor did not stop in time, and may have left settings on this host"
                self._runtime.log("warning", event, actor=short_name(slot))
                out += self.ended(slot)
            if child.last_error and child.restart_at is None and schedule.is_due(child.failed_at + DAY):
                child.last_error = ""
        return out


class NodeProblems:
    """The problems that `Node` reports to `status`. Each is shown until it expires or is cleared."""

    def __init__(self) -> None:
        self._expiry: dict[tuple[Problem, str], float] = {}
        """The key also has the id of the mesh whose end the problem explains, if any."""

    def all(self) -> tuple[Problem, ...]:
        return tuple(problem for problem, _ in self._expiry)

    def add(self, problem: Problem, until: float = inf, ended_mesh: str = "") -> None:
        """If there are too many problems, the one that would expire first is removed."""
        self._expiry.pop((problem, ended_mesh), None)
        self._expiry[problem, ended_mesh] = until
        if len(self._expiry) > MAX_PROBLEMS:
            del self._expiry[min(self._expiry, key=lambda key: self._expiry[key])]

    def why_ended(self, mesh: str) -> Problem | None:
        return next((problem for problem, ended_mesh in self._expiry if ended_mesh == mesh), None)

    def clear(self, code: str) -> None:
        self._expiry = {(each, mesh): until for (each, mesh), until in self._expiry.items() if each.code != code}

    def clear_ended_meshes(self) -> None:
        self._expiry = {(each, mesh): until for (each, mesh), until in self._expiry.items() if not mesh}

    def act(self, schedule: Schedule) -> None:
        self._expiry = {key: until for key, until in self._expiry.items() if not schedule.is_due(until)}
