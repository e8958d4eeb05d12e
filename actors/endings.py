"""Actions of `Node` that have to wait: until certain actors have ended, or until a certain time.

This is a plain object that belongs to one actor, like `supervision`. It decides nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from actors.address import Address, Role
from actors.supervision import Place, Supervision
from smeg.core import Message
from smeg.messages import Stop

STAGES: tuple[tuple[tuple[Role, ...], float], ...] = (
    ((Role.CONTROL,), 2.0),
    ((Role.MESH, Role.HEARTBEAT, Role.PATHS), 2.0),
    ((Role.MEMBERSHIP,), 2.0),
    ((Role.DEVICE,), 8.0),
    (
        (Role.ROUTING, Role.EXIT, Role.RULES, Role.PROBER, Role.PORT_MAPPING, Role.DNS, Role.METRICS, Role.HOSTS),
        1.0,
    ),
    ((Role.GOSSIP,), 3.0),
    ((Role.STORE,), 5.0),
)
"""The order in which actors are stopped, and the seconds that each stage may take. No actor sends messages to one that
was stopped in an earlier stage."""
GROUP_LIMIT = 8.0
"""seconds that the actors of one mesh may take to end."""
Then = Callable[[float], Iterable[Message]]
"""An action that follows. It gets the time."""


@dataclass(slots=True)
class Stopping:
    """Actors that were told to end, and the action that follows."""

    waiting: set[int]
    """The incarnations of the actors that have not ended yet."""
    deadline: float
    then: Then = field(repr=False)


@dataclass(slots=True)
class Later:
    """An action at a certain time."""

    at: float
    do: Then = field(repr=False)


class Endings:
    def __init__(self, supervision: Supervision) -> None:
        self._supervision = supervision
        self._stoppings: list[Stopping] = []
        self._later: list[Later] = []
        self.final = False
        """Whether the daemon itself is ending."""

    def next_deadline(self) -> float | None:
        deadlines = [stopping.deadline for stopping in self._stoppings] + [later.at for later in self._later]
        return min(deadlines, default=None)

    def stop(self, places: Iterable[Place], limit: float, now: float, then: Then) -> Iterable[Message]:
        """Tell the actors in these places to end. `then` is called when all have ended, or after `limit` seconds."""
        addresses = self._supervision.addresses(places)
        for address in addresses:
            address.tell(Stop())
        waiting = {address.actor_id for address in addresses}
        if not waiting:
            return then(now)
        self._stoppings.append(Stopping(waiting, now + limit, then))
        return []

    def after(self, wait: float, now: float, do: Then) -> None:
        self._later.append(Later(now + wait, do))

    def begin_last(self) -> None:
        """The daemon is ending: cancel all actions that wait."""
        self.final = True
        self._later.clear()
        self._stoppings.clear()

    def waits_for(self, actor_id: int) -> bool:
        return any(actor_id in stopping.waiting for stopping in self._stoppings)

    def wait_also(self, actor_id: int, other: Address) -> None:
        """Every action that waits for the end of this actor also has to wait for the end of `other`."""
        for stopping in self._stoppings:
            if actor_id in stopping.waiting:
                stopping.waiting.add(other.actor_id)

    def ended(self, actor_id: int, now: float) -> list[Message]:
        """An actor has ended. Run the actions that have only waited for this."""
        out: list[Message] = []
        for stopping in list(self._stoppings):
            stopping.waiting.discard(actor_id)
            if not stopping.waiting:
                self._stoppings.remove(stopping)
                out += stopping.then(now)
        return out

    def tick(self, now: float) -> list[Message]:
        """Run the actions that are due."""
        out: list[Message] = []
        for later in [item for item in self._later if item.at <= now]:
            self._later.remove(later)
            out += later.do(now)
        for stopping in [item for item in self._stoppings if item.deadline <= now]:
            self._stoppings.remove(stopping)
            for actor_id in stopping.waiting:
                # The actor has not ended in time. Its place is free now, whatever it does later.
                self._supervision.ended(actor_id)
            out += stopping.then(now)
        return out
