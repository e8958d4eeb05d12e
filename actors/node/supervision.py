"""Starts and stops individual actors, and tracks their state and restart backoff.

An actor occupies a slot: the pair of its kind and its mesh id, which is empty for daemon-wide actors. `Supervisor` is
passive: the Node actor inspects the slots, and decides what to start and when. Times are monotonic seconds.
"""

from collections import deque
from collections.abc import Collection, Iterable

from msgspec import Struct, field

from actors.node.mailbox import ForwardedRequest, Order, Outbox
from actors.runtime.address import ActorKind, Address
from actors.runtime.base import AnyActor
from actors.runtime.interface import Runtime
from actors.runtime.mailbox import Topic
from actors.runtime.wiring import ActorRegistry, Slot, short_name
from smeg import messages as m
from smeg.errors import Problem
from smeg.problems.daemon import ACTOR_DOWN
from smeg.util.backoff import Backoff
from smeg.util.schedule import Schedule

DAY = 86400.0
STOP_TIMEOUT = 8.0
"""Seconds that an actor may take to stop while the daemon keeps running."""
MAX_PENDING_REQUESTS = 256
"""Forwarded requests that are remembered for each actor. The control socket admits no more than this at a time."""


class Child(Struct):
    """The current actor in one slot, and the failure history of the slot."""

    backoff: Backoff
    address: Address | None = None
    """None after the actor has ended."""
    stop_deadline: float | None = None
    """Set while the actor is stopping. After this time it counts as ended."""
    was_released: bool = False
    """Whether the actor was told to remove its external state (`Release`), and has not failed."""
    restart_at: float | None = None
    """Set from a failure until the next start."""
    last_error: str = ""
    """Cleared after a day without another failure."""
    failed_at: float = 0.0
    fallback_replies: deque[m.Reply] = field(default_factory=lambda: deque(maxlen=MAX_PENDING_REQUESTS))
    """An error reply for each request that was forwarded to the actor. They are sent when the actor exits."""


class Supervisor:
    def __init__(self, runtime: Runtime, node: Address) -> None:
        self._runtime = runtime
        self._node = node
        self._children: dict[Slot, Child] = {}
        self._last_id = 0
        self.subscriptions: dict[ActorKind, frozenset[Topic]] = {}
        """The topics of each kind of actor that was ever started."""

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
        slots = {child.address.actor_id: slot for slot, child in self._children.items() if child.address is not None}
        return slots.get(actor_id)

    def states(self) -> tuple[m.ActorState, ...]:
        states = []
        for slot, child in self._children.items():
            state = "running" if child.restart_at is None else "restarting"
            states.append(m.ActorState(short_name(slot), state, child.backoff.total, child.last_error))
        return tuple(states)

    def problems(self) -> list[Problem]:
        return [
            ACTOR_DOWN.problem(f"{short_name(slot)} is restarting: {child.last_error}")
            for slot, child in self._children.items()
            if child.restart_at is not None
        ]

    def _children_in(self, slots: Iterable[Slot]) -> list[Child]:
        return [self._children[slot] for slot in slots if slot in self._children]

    def _child(self, slot: Slot) -> Child:
        return self._children.setdefault(slot, Child(Backoff(self._runtime.random(f"backoff {slot}"))))

    def start(self, actor: AnyActor) -> Address:
        """The actor begins to work when it gets its first `ActorRegistry`, with the other actors' addresses."""
        slot = (actor.kind, actor.mesh)
        self._last_id += 1
        actor.address.actor_id = self._last_id
        actor.supervisor = self._node
        self.subscriptions[actor.kind] = actor.subscriptions
        child = self._child(slot)
        child.address = self._runtime.start(actor)
        child.was_released = False
        child.restart_at = None
        return child.address

    def tell(self, slot: Slot, message: Order | ActorRegistry | m.Release) -> None:
        child = self._children.get(slot)
        if child is not None and child.address is not None and child.stop_deadline is None:
            child.address.tell(message)

    def forward(self, slot: Slot, request: ForwardedRequest, if_unanswered: Problem) -> list[Outbox]:
        """Forward a request to the actor that has to answer it.

        If that actor is not running, or exits later, the reply is the error `if_unanswered`, so that the command does
        not time out. Only the first reply to a request reaches the client.
        """
        fallback = m.Reply(request.request_id, problem=if_unanswered)
        if slot not in self.running():
            return [fallback]
        self._children[slot].fallback_replies.append(fallback)
        self.tell(slot, request)
        return []

    def take_over(self, slot: Slot, request_id: int) -> None:
        """Another actor will answer this forwarded request, so the exit of the one in `slot` must not fail it."""
        replies = self._children[slot].fallback_replies
        for reply in [each for each in replies if each.request_id == request_id]:
            replies.remove(reply)

    def release(self, slots: Collection[Slot]) -> None:
        """Tell these actors to remove their external state. Actors that are stopping are skipped."""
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

    def retire(self, slot: Slot, now: float) -> None:
        """Release and stop an actor, and cancel any backoff, so that the Node actor can start its successor at once."""
        self.release([slot])
        self.stop([slot], now + STOP_TIMEOUT)
        if self.restart_time(slot) is not None:
            self._children[slot].restart_at = now

    def ended(self, slot: Slot) -> list[Outbox]:
        """Record that the actor has exited. Returns the error replies for requests that it may have left open."""
        child = self._children[slot]
        child.address = None
        child.stop_deadline = None
        replies: list[Outbox] = list(child.fallback_replies)
        child.fallback_replies.clear()
        return replies

    def failed(self, slot: Slot, problem: Problem, now: float) -> list[Outbox]:
        """Like `ended`, and sets the `restart_time` by exponential backoff. Also for an actor that was never made."""
        child = self._child(slot)
        child.was_released = False
        child.last_error = problem.message
        child.failed_at = now
        child.restart_at = now + child.backoff.failed(now)
        return self.ended(slot)

    def forget(self, slots: Iterable[Slot]) -> None:
        for slot in slots:
            self._children.pop(slot, None)

    def act(self, schedule: Schedule) -> list[Outbox]:
        """Give up on actors that have not stopped in time, and let old errors expire."""
        out: list[Outbox] = []
        for slot, child in self._children.items():
            if schedule.is_due(child.stop_deadline):
                event = "actor did not stop in time, and may have left settings on this host"
                self._runtime.log("warning", event, actor=short_name(slot))
                out += self.ended(slot)
            if child.last_error and child.restart_at is None and schedule.is_due(child.failed_at + DAY):
                child.last_error = ""
        return out
