"""The form of a command's declaration."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Generic, Literal, Protocol, TypeVar

A = TypeVar("A", bound=Mapping[str, object])
"""The arguments of a command."""
R = TypeVar("R", bound=Mapping[str, object])
"""The answer of a command."""

ActorName = Literal["control", "node", "host", "mesh", "membership", "paths"]
"""The actor that answers. The last three exist once for each mesh, and the argument `mesh` chooses among them.

- `control` answers from its snapshots, even while other actors are stuck: `@answers` of `smeg/answers/queries.py`.
- `node` creates meshes and reloads: `@carries_out` of `actors/node/commands.py`.
- `host` answers once the machine follows a setting that was saved: `@switches` of `actors/node/overrides.py`.
- `mesh` signs and saves: `@carries_out` or `@method_carries_out` of `smeg/local/command_handlers.py`.
- `membership` and `paths` answer a few commands in their cores.
"""
Effect = Literal["shows", "changes", "makes"]
"""A command that `changes` something changes nothing when it is run again. A command that `makes` something, such
as a token, makes a new thing each time. The answers of both have the field `changed`."""
Prerequisite = Literal["members", "interface", "documents"]
"""After a start, a command waits for the `members` to be loaded, or for the first report of the `interface`. One that
needs all `documents` is refused while they arrive: it would lock out the missing members, or build on an outdated
setting."""


class Http:
    """An operation of the API. `route` is like `PUT /meshes/{mesh}/alias`. `name` is its id, by default that of its
    command or function. Arguments that are not in the path are in the query for GET and DELETE, and otherwise in the
    body, except for those that `query` names."""

    def __init__(self, route: str, name: str = "", status: int = 200, query: tuple[str, ...] = ()) -> None:
        self.method, self.path = route.split()
        self.name = name
        self.status = status
        self.query = query


class Command(Generic[A, R]):
    """A command of the daemon. Calling it with arguments gives the request for `Ask`."""

    def __init__(
        self,
        name: str,
        arguments: type[A],
        answer: type[R],
        summary: str,
        *,
        actor: ActorName,
        effect: Effect = "shows",
        access: Literal["operators", "viewers"] = "operators",
        requires: tuple[Prerequisite, ...] = (),
        timeout_seconds: float = 0.0,
        selected_by: tuple[str, ...] = (),
        http: Http | None = None,
        complete: Callable[[R], None] = lambda answer: None,
    ) -> None:
        """`viewers` have read-only access to the socket, so their commands must neither change nor reveal anything.
        `timeout_seconds` is for commands that may take longer than most. If two commands share a name, one of them has
        in `given` the arguments by which it is recognised. `complete` adds to an answer what the socket leaves out.
        """
        self.name = name
        self.arguments = arguments
        self.answer = answer
        self.summary = summary
        self.actor = actor
        self.effect = effect
        self.access = access
        self.requires = requires
        self.timeout_seconds = timeout_seconds
        self.selected_by = selected_by
        self.http = http
        self.complete = complete

    def __call__(self, arguments: A) -> Call[R]:
        # Earlier releases do not take null for every argument that is left out.
        given = {name: value for name, value in arguments.items() if value is not None}
        return Call(self.name, given, self.timeout_seconds, self.complete)


class Call(Generic[R]):
    """A command with its arguments, whose answer is of the type `R`."""

    def __init__(
        self, name: str, arguments: Mapping[str, object], timeout_seconds: float, complete: Callable[[R], None]
    ) -> None:
        self.name = name
        self.arguments = arguments
        self.complete = complete
        self.timeout_seconds = timeout_seconds


class Ask(Protocol):
    """Sends a command to the daemon, and returns its answer. Raises `SmegError`."""

    def __call__(self, call: Call[R], /) -> R: ...
