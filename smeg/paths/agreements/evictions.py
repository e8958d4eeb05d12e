"""Finds out whether the other members have removed their tunnels to an evicted node. An admin's node asks each of them.

A member answers once the evicted node is not in its list of members and not a peer of its interface. Until then it does
not answer, and is asked again. Nothing is asked unless a person waits for the result.
"""

from __future__ import annotations

from binascii import a2b_base64
from collections.abc import Collection, Iterable
from itertools import chain

from smeg.commands.members import EvictionProgress
from smeg.commands.values import NodeName
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.errors import LocalError
from smeg.gossip_versions import Since
from smeg.paths.agreements.context import PathContext
from smeg.paths.agreements.path_messages import Kind, PathMessage

REQUEST_INTERVAL = 0.5
"""Seconds between two requests to a member that has not answered."""
MAX_ASKED = 128
"""The most members that are asked at once."""
MAX_REMEMBERED = 64
"""The most evictions whose answers are remembered."""


def eviction_id(wireguard: bytes) -> int:
    """The number by which messages refer to the evicted node: the beginning of its WireGuard key."""
    return int.from_bytes(wireguard[:8], "big")


class EvictionChecks:
    def __init__(self, context: PathContext) -> None:
        self._context = context
        self.peers: Collection[bytes] = ()
        """The WireGuard keys of the peers of this node's interface."""
        self._gone: dict[int, set[NodeKey]] = {}
        """The members that have no tunnel to an evicted node any more, by the number of that node."""
        self._ask_at = 0.0

    def progress(self, text: object, now: float) -> tuple[EvictionProgress, list[Message]]:
        """The members by whether they have applied the eviction of this WireGuard key, and the requests to send.
        Raises `LocalError`."""
        context = self._context
        number = eviction_id(_parse_key(text))
        is_new = number not in self._gone
        gone = self._gone[number] = self._gone.pop(number, set())
        while len(self._gone) > MAX_REMEMBERED:
            del self._gone[next(iter(self._gone))]
        if self.is_gone(number):
            gone.add(context.own)
        left = {key: member for key, member in context.members.items() if key not in gone}
        unreached = context.offline & left.keys()
        unknown = {key for key, member in left.items() if member.record.protocol < Since.EVICTION_ANSWERS} - unreached
        waiting = left.keys() - unreached - unknown
        out: list[Message] = []
        if is_new or now >= self._ask_at:
            self._ask_at = now + REQUEST_INTERVAL
            for key in sorted(waiting - {context.own})[:MAX_ASKED]:
                out += context.send_via_relays(PathMessage(Kind.EVICTED, context.own, key, number))
        applied, named = self._named(gone), self._named
        return {
            "applied": applied,
            "waiting": named(waiting),
            "unreached": named(unreached),
            "unknown": named(unknown),
        }, out

    def _named(self, keys: Iterable[NodeKey]) -> list[NodeName]:
        members = self._context.members
        rows = [NodeName(name=members[key].record.name, node=node_id(key)) for key in keys if key in members]
        return sorted(rows, key=lambda row: (row["name"], row["node"]))

    def is_gone(self, number: int) -> bool:
        """Whether the evicted node is neither a member nor a peer of the interface any more, as far as this node
        knows."""
        known = (member.certified.wireguard for member in self._context.members.values())
        return all(eviction_id(key) != number for key in chain(self.peers, known))

    def handle_request(self, message: PathMessage) -> list[Message]:
        """Another member asks whether an eviction has been applied here."""
        context = self._context
        answer = PathMessage(Kind.GONE, context.own, message.author, message.number)
        return context.send_via_relays(answer) if self.is_gone(message.number) else []

    def handle_answer(self, message: PathMessage) -> None:
        if message.number in self._gone:
            self._gone[message.number].add(message.author)


def _parse_key(text: object) -> bytes:
    try:
        key = a2b_base64(str(text), strict_mode=True)
    except ValueError:
        key = b""
    if len(key) != KEY_BYTES:
        raise LocalError("bad-argument", "this is no WireGuard key", "give one that `evict --json` has shown")
    return key
