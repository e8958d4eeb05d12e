"""Limits the gossip in one inbox: the messages from other nodes, and the messages to them.

Gossip has room of its own, so it never keeps out a message that this daemon's actors send each other. When there is too
much gossip, a quarter of its room is cleared in one pass. Until then, a message costs only a few additions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterator, Sequence
from typing import get_args

from actors.runtimes.gossip_priority import Gossip, Priority, priority_of
from smeg import messages as m
from smeg.core import Message
from smeg.replacing import replace

GOSSIP_TYPES = frozenset(get_args(Gossip))
MAX_BYTES = 32 * 1024 * 1024
MESSAGE_BYTES = 1600
"""Each message counts so many bytes more than its payload, and so does each heartbeat in a batch. So about 20,000 small
messages fit."""
MAX_JOIN_BYTES = 1024 * 1024
"""The room for the messages of strangers that ask to join. It is enough for about 250 requests."""
BYTES_AFTER_CLEARING = MAX_BYTES * 3 // 4


class WaitingGossip:
    """Counts the gossip in an inbox. The inbox keeps the messages."""

    __slots__ = ("_bytes", "_join_bytes", "messages")

    def __init__(self) -> None:
        self.messages = 0
        self._bytes = 0
        self._join_bytes = 0

    @property
    def is_too_much(self) -> bool:
        return self._bytes > MAX_BYTES

    def admit(self, message: Gossip) -> bool:
        """Count a message, unless it is a join for which there is no room. Returns whether it was counted."""
        if not _is_join(message):
            self._bytes += _size(message)
        elif self._join_bytes < MAX_JOIN_BYTES:
            self._join_bytes += _size(message)
        else:
            return False
        self.messages += 1
        return True

    def release(self, message: Gossip) -> None:
        self.messages -= 1
        if _is_join(message):
            self._join_bytes -= _size(message)
        else:
            self._bytes -= _size(message)

    def shed_lowest_priority(self, inbox: deque[Message]) -> deque[Message]:
        """The messages that stay, in their order."""
        messages = list(inbox)
        dropped = self._drop_older_signs_of_life(messages)
        places = [at for at, message in _newest_first(messages) if at not in dropped]
        for at in sorted(places, key=lambda at: priority_of(messages[at])):
            if self._bytes <= BYTES_AFTER_CLEARING:
                break
            self.release(messages[at])
            dropped.add(at)
        return deque(message for at, message in enumerate(messages) if at not in dropped)

    def _drop_older_signs_of_life(self, messages: list[Message]) -> set[int]:
        """Returns their places. A batch of heartbeats loses the senders that have sent a newer heartbeat."""
        dropped: set[int] = set()
        seen: set[Hashable] = set()
        for at, message in _newest_first(messages):
            if priority_of(message) is not Priority.LIVENESS:
                continue
            kind, members = (message.mesh, message.payload[:1]), _members(message)
            newest = {member for member in members if (kind, member) not in seen}
            seen.update((kind, member) for member in newest)
            if not newest:
                self.release(message)
                dropped.add(at)
            elif isinstance(message, m.HeartbeatsReceived):
                messages[at] = replace(message, senders=tuple(filter(newest.__contains__, message.senders)))
                self._bytes += _size(messages[at]) - _size(message)
        return dropped


def _newest_first(messages: Sequence[Message]) -> Iterator[tuple[int, Gossip]]:
    """The gossip with its places, without joins."""
    for at in reversed(range(len(messages))):
        if isinstance(message := messages[at], Gossip) and not _is_join(message):
            yield at, message


def _is_join(message: Gossip) -> bool:
    return isinstance(message, m.Received) and message.sender is None and message.channel is m.Channel.JOIN


def _size(message: Gossip) -> int:
    return len(message.payload) + MESSAGE_BYTES * (
        len(message.senders) if isinstance(message, m.HeartbeatsReceived) else 1
    )


def _members(message: Gossip) -> tuple[bytes | None, ...]:
    """The senders of a message that was received, or the receivers of a message that is to be sent."""
    match message:
        case m.HeartbeatsReceived():
            return message.senders
        case m.Received():
            return (message.sender,)
    return message.to if isinstance(message, m.Spread) else (message.to,)
