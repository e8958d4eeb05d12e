"""The supervisor starts and stops the actors of a daemon, counts their failures, and keeps the problems for `status`.

It is a plain object that belongs to `Node`, which decides what to start and when. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import inf

from actors.address import ActorKind, Address
from actors.base import Actor
from actors.runtime import Runtime
from actors.wiring import Directory, Slot
from smeg import messages as m
from smeg.backoff import Backoff
from smeg.core import Message
from smeg.errors import Problem
from smeg.schedule import Schedule

DAY = 86400.0
STOP_TIMEOUT = 8.0
"""seconds that actors may take to stop while the daemon goes on."""
MAX_PROBLEMS = 20

Callback = Callable[[float], Iterable[Message]]
"""Gets the time."""


@dataclass(slots=True)
class Child:
    """The actor in one slot, and the failures of the actors that were there before it."""

    backoff: Backoff
    address: Address | None = None
    state: str = "running"
    last_error: str = ""
    """Deleted after a day without another failure."""
    failed_at: float = 0.0


@dataclass(slots=True, eq=False)
class PendingCall:
    """A callback that runs at its deadline, or earlier when the last of these actors has ended."""

    actor_ids: set[int]
    deadline: float
    callback: Callback


class Supervisor:
    def __init__(self, runtime: Runtime, node: Address) -> None:
        self._runtime = runtime
        self._node = node
        self._children: dict[Slot, Child] = {}
        self._pending: list[PendingCall] = []
        self._last_id = 0
        self._version = 0
        self._problems: dict[tuple[Problem, str], float] = {}
        """Until when each problem is shown. The key also has the id of the mesh whose end it explains, if any."""
        self.is_shutting_down = False

    # Starting.

    def start(self, actor: Actor) -> Address:
        """The other actors learn of the new one from the next directory."""
        slot = (actor.role, actor.mesh)
        self._last_id += 1
        actor.supervisor, actor.address.actor_id = self._node, self._last_id
        address = self._runtime.start(actor)
        child = self._children.setdefault(slot, Child(Backoff(self._runtime.random(f"backoff {slot}"))))
        child.address, child.state = address, "running"
        return address

    def directory(self) -> Directory:
        """A new version of the directory."""
        self._version += 1
        running = {slot: child.address for slot, child in self._children.items() if child.address is not None}
        return Directory(self._version, {**running, (ActorKind.NODE, ""): self._node})

    def addresses(self, slots: Iterable[Slot] | None = None) -> list[Address]:
        """The running actors in these slots, or in all."""
        children = map(self._children.get, self._children if slots is None else slots)
        return [child.address for child in children if child is not None and child.address is not None]

    def tell(self, slots: Iterable[Slot], message: Message) -> None:
        for address in self.addresses(slots):
            address.tell(message)

    def slot_of(self, actor_id: int) -> Slot | None:
        """None if the actor has been replaced."""
        for slot, child in self._children.items():
            if child.address is not None and child.address.actor_id == actor_id:
                return slot
        return None

    # Stopping.

    def stop(self, slots: Iterable[Slot], now: float, then: Callback, timeout: float = STOP_TIMEOUT) -> list[Message]:
        """Tell these actors to stop. `then` is called when all have ended, or after `timeout` seconds."""
        addresses = self.addresses(slots)
        if not addresses:
            return list(then(now))
        for address in addresses:
            address.tell(m.Stop())
        self._pending.append(PendingCall({address.actor_id for address in addresses}, now + timeout, then))
        return []

    def call_at(self, time: float, callback: Callback) -> None:
        self._pending.append(PendingCall(set(), time, callback))

    def awaiting(self, actor_id: int) -> list[set[int]]:
        """The groups of actors that are being stopped together with this one. The caller may add to them."""
        return [pending.actor_ids for pending in self._pending if actor_id in pending.actor_ids]

    def ended(self, actor_id: int, now: float) -> list[Message]:
        """An actor has stopped or failed. Run the callbacks that have waited only for that."""
        self._vacate(actor_id)
        done = [pending for pending in self._pending if pending.actor_ids == {actor_id}]
        for group in self.awaiting(actor_id):
            group.remove(actor_id)
        return self._run(done, now)

    def failed(self, slot: Slot, problem: Problem, now: float) -> float:
        """Returns the seconds to wait before the actor is started again."""
        child = self._children[slot]
        child.address, child.state, child.last_error, child.failed_at = None, "restarting", problem.message, now
        return child.backoff.failed(now)

    def forget(self, slots: Iterable[Slot]) -> None:
        for slot in slots:
            self._children.pop(slot, None)

    def begin_shutdown(self) -> None:
        self.is_shutting_down = True
        self._pending.clear()

    def _vacate(self, actor_id: int) -> None:
        if (slot := self.slot_of(actor_id)) is not None:
            self._children[slot].address = None

    def _run(self, due: list[PendingCall], now: float) -> list[Message]:
        self._pending = [pending for pending in self._pending if pending not in due]
        out: list[Message] = []
        for pending in due:
            # These actors have not stopped in time. Their slots are free now, whatever they do later.
            for actor_id in pending.actor_ids:
                self._vacate(actor_id)
            out += pending.callback(now)
        return out

    def tick(self, schedule: Schedule) -> list[Message]:
        """Run the callbacks that are due, and let problems and errors expire."""
        out = self._run([pending for pending in self._pending if schedule.is_due(pending.deadline)], schedule.now)
        expired = [key for key, until in self._problems.items() if schedule.is_due(until)]
        for key in expired:
            del self._problems[key]
        recovered = [child for child in self._children.values() if child.last_error and child.state == "running"]
        forgiven = [child for child in recovered if schedule.is_due(child.failed_at + DAY)]
        for child in forgiven:
            child.last_error = ""
        return [*out, self.report()] if expired or forgiven else out

    # Reports for `status`.

    def add_problem(self, problem: Problem, until: float = inf, ended_mesh: str = "") -> None:
        """If there are too many problems, the one that would expire first is removed."""
        self._problems.pop((problem, ended_mesh), None)
        self._problems[problem, ended_mesh] = until
        if len(self._problems) > MAX_PROBLEMS:
            del self._problems[min(self._problems, key=lambda key: self._problems[key])]

    def clear_problems(self, code: str) -> None:
        self._problems = {key: until for key, until in self._problems.items() if key[0].code != code}

    def why_ended(self, mesh: str) -> Problem | None:
        return next((problem for problem, ended_mesh in self._problems if ended_mesh == mesh), None)

    def clear_ended_meshes(self) -> None:
        self._problems = {key: until for key, until in self._problems.items() if not key[1]}

    def report(self) -> m.Supervised:
        self._version += 1
        actors = tuple(
            m.ActorState(
                f"{role}@{mesh[:8]}" if mesh else str(role), child.state, child.backoff.total, child.last_error
            )
            for (role, mesh), child in self._children.items()
        )
        return m.Supervised(self._version, actors, tuple(problem for problem, _ in self._problems))
