"""The commands that the Control actor answers from its dashboard, without asking another actor.

A new one needs an entry in `QUERIES`. Users with read-only access to the control socket may send it if it is also in
`VIEWING` of `smeg/requests.py`. Every answer may raise `LocalError`, which becomes the error of the command.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from smeg.answers.convergence import convergence
from smeg.answers.dashboard import Dashboard
from smeg.answers.exits import exits
from smeg.answers.shares import shares_answer
from smeg.documents.addresses import node_id
from smeg.errors import LocalError
from smeg.rules.reading import INTERNET


@dataclass(frozen=True, slots=True)
class Query:
    arguments: Mapping[str, Any]
    now: float
    """In monotonic seconds."""
    wall: int
    """In seconds since 1970."""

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
        return _is_allowed(board, query)
    return board.why(query.text("destination"), query.wall, query.now)


def _is_allowed(board: Dashboard, query: Query) -> dict[str, Any]:
    """Whether the rules let one member reach another. The first mesh that knows both names answers. Each address of a
    bridge is judged by its own mesh, also if the source is in another one."""
    source = query.text("source") or node_id(board.node)
    reports = [board.rules(view.id, query.wall) for view in sorted(board.meshes.values(), key=lambda view: view.name)]
    failures = [LocalError("no-mesh", "this node is in no mesh", "join one with `smeg-cli up CODE`")]

    def answers(source: str) -> Iterator[dict[str, Any]]:
        for report in reports:
            try:
                yield report.why(source, query.text("destination"), query.text("port"))
            except LocalError as error:
                failures.append(error)

    found = list(answers(source))
    failure = failures[-1]
    if len(reports) > 1 and (address := next(filter(None, (each.address_of(source) for each in reports)), "")):
        answered = {each["mesh"] for each in found}
        found += ({**each, "from": source} for each in answers(address) if each["mesh"] not in answered)
    if not found:
        raise failure
    first, *others = found
    for other in others:
        if other["allowed"] != first["allowed"] and other["to"] != INTERNET:
            verdict = "allowed" if other["allowed"] else "refused"
            first["notes"].append(f"this is about {first['mesh']}; at its address in {other['mesh']}, it is {verdict}")
    return first


def _routes(board: Dashboard, query: Query) -> dict[str, Any]:
    return board.route_reports(query.wall).routes(board.find(query.mesh) if query.mesh else None)


QUERIES: Mapping[str, Callable[[Dashboard, Query], dict[str, Any]]] = {
    "converge": lambda board, query: convergence(board.find(query.mesh), board.node),
    "events": lambda board, query: board.events(query.mesh, query.get("run"), query.get("since"), query.get("last")),
    "exits": lambda board, query: exits(board.meshes.values(), board.node, board.policy),
    "list-meshes": lambda board, query: board.list_meshes(),
    "members": lambda board, query: board.members(query.mesh, query.get("state"), query.wall, query.now),
    "plan": lambda board, query: board.plan(query.mesh, query.get("without"), query.wall),
    "routes": _routes,
    "rules": lambda board, query: board.rules(query.mesh, query.wall).show(),
    "rules-check": lambda board, query: board.rules(query.mesh, query.wall).check(query.text("text")),
    "shares": lambda board, query: shares_answer(
        board.meshes.values(), board.node, board.policy, query.get("networks")
    ),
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
