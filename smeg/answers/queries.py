"""The commands that the Control actor answers from its dashboard, without asking another actor.

Users with read-only access to the control socket may send those that are also in `VIEWING` of `smeg/requests.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from smeg.answers.dashboard import Dashboard


@dataclass(frozen=True, slots=True)
class Query:
    arguments: Mapping[str, Any]
    now: float
    """monotonic seconds."""
    wall: int
    """seconds since 1970."""

    def get(self, name: str) -> object:
        return self.arguments.get(name)

    def text(self, name: str) -> str:
        """An argument as text. Empty if it is missing."""
        return str(self.arguments.get(name) or "")

    @property
    def mesh(self) -> str:
        return self.text("mesh")


def _why(board: Dashboard, query: Query) -> dict[str, Any]:
    """With a source or a port, the question is about the rules. Otherwise it is about the path."""
    if "source" in query.arguments or "port" in query.arguments:
        return board.allowed(query.text("source"), query.text("destination"), query.text("port"), query.wall)
    return board.why(query.text("destination"), query.wall, query.now)


QUERIES: Mapping[str, Callable[[Dashboard, Query], dict[str, Any]]] = {
    "converge": lambda board, query: board.converge(query.mesh),
    "events": lambda board, query: board.events(query.mesh, query.get("run"), query.get("since"), query.get("last")),
    "exits": lambda board, query: board.exits(),
    "list-meshes": lambda board, query: board.list_meshes(),
    "members": lambda board, query: board.members(query.mesh, query.get("state"), query.wall, query.now),
    "plan": lambda board, query: board.plan(query.mesh, query.get("without"), query.wall),
    "routes": lambda board, query: board.routes(query.mesh, query.wall),
    "rules": lambda board, query: board.rules(query.mesh, query.wall).show(),
    "rules-check": lambda board, query: board.rules(query.mesh, query.wall).check(query.text("text")),
    "shares": lambda board, query: board.shares(query.get("networks")),
    "status": lambda board, query: board.status(query.mesh, query.now),
    "why": _why,
}
NEED_MEMBERS = frozenset({*QUERIES, "rules-apply"} - {"events", "list-meshes", "status"})
"""After a start, these commands wait until the members have been loaded."""
NEED_INTERFACE = frozenset({"list-meshes", "plan"})
"""When a mesh has just started, these commands wait for the first report of its interface."""


def is_early(board: Dashboard, command: str, query: Query) -> bool:
    """Whether a command should wait for snapshots that are about to arrive. Raises `LocalError`."""
    if command in NEED_INTERFACE and any(view.awaits_snapshots for view in board.matching(query.mesh)):
        return True
    return lacks_members(board, command, query)


def lacks_members(board: Dashboard, command: str, query: Query) -> bool:
    """Whether a command needs members that are still being loaded. Raises `LocalError`."""
    return command in NEED_MEMBERS and any(view.is_loading for view in board.matching(query.mesh))
