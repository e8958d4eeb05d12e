"""The list that `Node` keeps of its actors: their addresses, how often each has failed, and the problems to show.

This is a plain object that belongs to one actor. It starts actors, but decides nothing.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import inf

from actors.address import Address, Role
from actors.base import Actor
from actors.runtime import Runtime
from actors.wiring import Directory
from smeg import messages as m
from smeg.backoff import Backoff
from smeg.errors import Problem

Place = tuple[Role, str]
"""A role and a mesh id. The mesh id is empty for the daemon's own actors."""
PASSING = 10.0
"""seconds for which a failed write is shown. Writes are tried again every 5 s, so by then another one would have
failed."""
DAY = 86400.0
"""seconds for which a past problem is shown that cannot be put right."""
KEPT_PROBLEMS = 20


@dataclass(slots=True)
class Entry:
    address: Address | None
    backoff: Backoff
    state: str = "running"
    last_error: str = ""
    """Deleted after a day without another failure."""
    failed_at: float = 0.0


class Supervision:
    def __init__(self, runtime: Runtime, node: Address) -> None:
        self._runtime = runtime
        self._node = node
        self._entries: dict[Place, Entry] = {}
        self._incarnation = 0
        self._version = 0
        self._problems: dict[tuple[Problem, str], float] = {}
        """The problems that `status` shows beside the states of the actors, and until when. Each is stored with the id
        of the mesh whose end it explains, if any."""

    def start(self, place: Place, actor: Actor) -> Address:
        """Start a new actor in this place. The others learn of it from the next directory."""
        self._incarnation += 1
        actor.supervisor, actor.address.actor_id = self._node, self._incarnation
        address = self._runtime.start(actor)
        entry = self._entries.setdefault(place, Entry(None, Backoff(self._runtime.random(f"backoff {place}"))))
        entry.address, entry.state = address, "running"
        return address

    def directory(self) -> Directory:
        """A new version of the directory."""
        self._version += 1
        places = {place: entry.address for place, entry in self._entries.items() if entry.address is not None}
        return Directory(self._version, {**places, (Role.NODE, ""): self._node})

    def addresses(self, places: Iterable[Place]) -> list[Address]:
        """The addresses of the running actors in these places."""
        found = (self._entries[place].address for place in places if place in self._entries)
        return [address for address in found if address is not None]

    def everybody(self) -> list[Address]:
        return self.addresses(self._entries)

    def place_of(self, actor_id: int) -> Place | None:
        """The place of the actor with this actor_id. None if the actor was replaced."""
        for place, entry in self._entries.items():
            if entry.address is not None and entry.address.actor_id == actor_id:
                return place
        return None

    def ended(self, actor_id: int) -> None:
        """An actor has stopped, or is no longer waited for."""
        place = self.place_of(actor_id)
        if place is not None:
            self._entries[place].address = None

    def failed(self, place: Place, problem: Problem, now: float) -> float:
        """An actor has raised an exception. Returns the seconds to wait before it is started again."""
        entry = self._entries[place]
        entry.address, entry.state, entry.last_error, entry.failed_at = None, "restarting", problem.message, now
        return entry.backoff.failed(now)

    def note(self, problem: Problem, until: float = inf, ended: str = "") -> None:
        """Add a problem for `status` to show. If there are too many, the one that would expire first is removed."""
        self._problems.pop((problem, ended), None)
        self._problems[problem, ended] = until
        if len(self._problems) > KEPT_PROBLEMS:
            del self._problems[min(self._problems, key=lambda known: self._problems[known])]

    def resolve(self, code: str) -> None:
        """The problems with this code are over."""
        self._problems = {known: at for known, at in self._problems.items() if known[0].code != code}

    def ending_of(self, mesh: str) -> Problem | None:
        """Why a mesh has ended on this node, if that is still known."""
        return next((problem for problem, ended in self._problems if mesh and ended == mesh), None)

    def enter(self) -> None:
        """This node has entered a new mesh. The ends of earlier ones are no longer shown."""
        self._problems = {known: at for known, at in self._problems.items() if not known[1]}

    def next_deadline(self) -> float | None:
        """When the next problem or failure expires. None if none does."""
        ends = [*self._problems.values(), *(entry.failed_at + DAY for entry in self._mended())]
        return min((at for at in ends if at < inf), default=None)

    def expire(self, now: float) -> bool:
        """Remove the problems and failures that have expired. Returns whether there were any."""
        over = [problem for problem, until in self._problems.items() if until <= now]
        mended = [entry for entry in self._mended() if entry.failed_at + DAY <= now]
        for problem in over:
            del self._problems[problem]
        for entry in mended:
            entry.last_error = ""
        return bool(over or mended)

    def _mended(self) -> list[Entry]:
        """Actors that have failed before, and run again."""
        return [entry for entry in self._entries.values() if entry.last_error and entry.state == "running"]

    def forget(self, places: Iterable[Place]) -> None:
        for place in places:
            self._entries.pop(place, None)

    def report(self) -> m.Supervised:
        """The actors and problems that `status` shows."""
        self._version += 1
        actors = tuple(
            m.ActorState(
                f"{place[0].value}@{place[1][:8]}" if place[1] else place[0].value,
                entry.state,
                entry.backoff.total,
                entry.last_error,
            )
            for place, entry in self._entries.items()
        )
        return m.Supervised(self._version, actors, tuple(problem for problem, _ in self._problems))
