"""Defines `Command`, the typed declaration of one RPC on the daemon's control socket."""

from collections.abc import Callable, Mapping
from typing import Literal, NamedTuple, Protocol

ActorName = Literal["control", "node", "host", "mesh", "membership", "paths"]
"""The actor that handles a command. The last three exist once per mesh; the argument `mesh` selects the instance.

- `control` responds from snapshots, even while other actors are stuck (`actors/control/reports/queries.py`).
- `node` creates meshes and reloads the configuration (`actors/node/commands.py`).
- `host` saves a runtime override, and responds once the host has applied it (`actors/node/overrides.py`).
- `mesh` signs and stores changes to a mesh (`actors/mesh/command_handlers.py`).
- `membership` and `paths` handle a few commands in their own state machines.
"""
Effect = Literal["read", "update", "create"]
"""An `update` is idempotent. A `create` is not: each call creates something new, such as a token. The responses of both
have the field `changed`."""
Prerequisite = Literal["members", "interface", "documents", "sync"]
"""A command's precondition after the daemon's start. It waits until the `members` are loaded, or until the `interface`
has reported its state. A command that needs the `documents` (the mesh's replicated state) is refused during the initial
sync, because it could lock out members that are not known yet, or build on an outdated setting. A command that replaces
a whole value needs a `sync` with another member, and takes the argument `offline`."""

type Fields = Mapping[str, object]
"""The arguments of a command (`A`), or its response (`R`)."""


class Http:
    """Exposes a command or function as a REST operation.

    `route` is like `PUT /meshes/{mesh}/alias`. `name` is the operation id, by default the name of the command or
    function. Arguments that are not in the path are query parameters for GET and DELETE. For other methods they are in
    the body, unless `query` lists them. The operation does not offer the `internal` ones, such as secret keys.
    """

    def __init__(
        self, route: str, name: str = "", status: int = 200, query: tuple[str, ...] = (), internal: tuple[str, ...] = ()
    ) -> None:
        self.method, self.path = route.split()
        self.name = name
        self.status = status
        self.query = query
        self.internal = internal


class Command[A: Fields, R: Fields]:
    """A command of the daemon. Calling it with arguments builds a `Call`, which an `Ask` function sends."""

    def __init__(
        self,
        name: str,
        arguments: type[A],
        answer: type[R],
        summary: str,
        *,
        actor: ActorName,
        effect: Effect = "read",
        access: Literal["full", "operators", "viewers"] = "full",
        requires: tuple[Prerequisite, ...] = (),
        timeout_seconds: float = 0.0,
        selected_by: tuple[str, ...] = (),
        http: Http | None = None,
        complete: Callable[[R], None] = lambda answer: None,
    ) -> None:
        """`viewers` have read-only access to the socket, so their commands must not change state or reveal secrets.
        `operators` are the viewers that may also switch the exit node.
        `timeout_seconds` extends the client's timeout for a slow command. If commands share a name, the presence of a
        `selected_by` argument picks this one. `complete` fills in response fields that the daemon omits."""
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
        # To the daemon, a null argument is the same as a missing one.
        non_null = {name: value for name, value in arguments.items() if value is not None}
        return Call(self.name, non_null, self.timeout_seconds, self.complete)


class Call[R: Fields](NamedTuple):
    """A command bound to its arguments. `R` is the type of its response."""

    name: str
    arguments: Mapping[str, object]
    timeout_seconds: float
    complete: Callable[[R], None]


class Ask(Protocol):
    """Sends a command to the daemon, and returns the response. Raises `SmegError`."""

    def __call__[R: Fields](self, call: Call[R], /) -> R: ...
