"""Remembers the path to each member, when it changed, and which endpoints were tried without success."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from msgspec import Struct

from smeg import messages as m
from smeg.commands.members import PathKind
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey

K = TypeVar("K")
MAX_MEMBERS = 1024
MAX_ENDPOINTS = 16
"""The limit for each member."""


class Path(Struct, frozen=True):
    """The path that packets take to a member."""

    kind: PathKind
    """`self`, `direct`, `relay`, `tcp` or `none`."""
    next_hop: NodeKey | None
    """The neighbour to which the packets are sent: the member itself or a relay. None if they are not sent at all,
    because the member is dead, or no relay is alive."""


class Attempt(Struct, frozen=True):
    """The last failed attempt at an endpoint."""

    at: int
    """In seconds since 1970."""
    result: str


Attempts = dict[Endpoint, Attempt]


class PathHistory:
    """The history of one mesh."""

    def __init__(self) -> None:
        self.changed_at: dict[NodeKey, int] = {}
        """When the path to a member changed last, in seconds since 1970."""
        self.wireguard: dict[NodeKey, Attempts] = {}
        self.gossip: dict[bytes, Attempts] = {}
        """By the CURVE key of the member."""
        self._silent: Mapping[NodeKey, m.Silence] = {}
        self._paths: Mapping[NodeKey, Path] = {}

    def update(self, message: Message, wall: int) -> None:
        """`wall` is in seconds since 1970."""
        match message:
            case m.PathStates():
                before = self._silent
                self._silent = {key: state.silence for key, state in message.states.items() if state.silence}
                for key, silence in self._silent.items():
                    known = before[key].tried if key in before else ()
                    for endpoint in silence.tried:
                        if endpoint not in known:
                            _record(self.wireguard, key, endpoint, Attempt(wall, "no answer"))
            case m.LinkFailed():
                _record(self.gossip, message.curve, message.endpoint, Attempt(wall, message.reason))

    def compare(self, paths: Mapping[NodeKey, Path], wall: int) -> list[NodeKey]:
        """Store the present paths. Returns the members whose paths have changed. Members that have died or are back are
        left out, because other events report them."""
        before, self._paths = self._paths, paths
        changed = [key for key, path in paths.items() if before.get(key, path) != path]
        for key in changed:
            self.changed_at.pop(key, None)
            self.changed_at[key] = wall
        while len(self.changed_at) > MAX_MEMBERS:
            del self.changed_at[next(iter(self.changed_at))]
        return [key for key in changed if before[key].next_hop is not None and paths[key].next_hop is not None]


def _record(known: dict[K, Attempts], key: K, endpoint: Endpoint, attempt: Attempt) -> None:
    """Add the newest attempt at the end. If there are too many, the oldest are removed."""
    attempts = known.pop(key, {})
    attempts.pop(endpoint, None)
    attempts[endpoint] = attempt
    known[key] = attempts
    if len(attempts) > MAX_ENDPOINTS:
        del attempts[next(iter(attempts))]
    if len(known) > MAX_MEMBERS:
        del known[next(iter(known))]
