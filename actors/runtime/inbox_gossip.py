"""Bounds the gossip in one actor's inbox (messages from and to other nodes), and sheds it by priority on overflow.

Gossip has a separate byte budget, so it never displaces local messages. An overflow frees a quarter of the budget in
one pass, which keeps the amortised cost of a message low.
"""

from collections import deque
from collections.abc import Hashable, Iterator, Sequence

from actors.runtime.gossip_priority import Gossip, Priority, priority_of
from smeg import messages as m
from smeg.util.replacing import replace

MAX_BYTES = 32 * 1024 * 1024
OVERHEAD_BYTES = 1600
"""The overhead charged for each message, and for each heartbeat in a batch. About 20,000 small messages fit."""
MAX_JOIN_BYTES = 1024 * 1024
"""A separate budget for the join requests of non-members. It is enough for about 250 requests."""
LOW_WATERMARK_BYTES = MAX_BYTES * 3 // 4


class WaitingGossip:
    """Does the accounting only. The inbox holds the messages."""

    __slots__ = ("_bytes", "_join_bytes", "messages")

    def __init__(self) -> None:
        self.messages = 0
        self._bytes = 0
        self._join_bytes = 0

    @property
    def is_over_limit(self) -> bool:
        return self._bytes > MAX_BYTES

    def try_admit(self, message: Gossip) -> bool:
        """Charge a message to its budget. Returns False for a join request that does not fit."""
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

    def shed_lowest_priority(self, inbox: deque[object]) -> deque[object]:
        """Drop superseded liveness messages, then the newest of the lowest priority. Returns the rest, in order."""
        messages = list(inbox)
        dropped = self._drop_superseded_liveness(messages)
        candidates = {index: message for index, message in _newest_first(messages) if index not in dropped}
        for index in sorted(candidates, key=lambda index: priority_of(candidates[index])):
            if self._bytes <= LOW_WATERMARK_BYTES:
                break
            self.release(candidates[index])
            dropped.add(index)
        return deque(message for index, message in enumerate(messages) if index not in dropped)

    def _drop_superseded_liveness(self, messages: list[object]) -> set[int]:
        """Returns the dropped indexes. A batch of heartbeats is trimmed in place to its senders without a newer one."""
        dropped: set[int] = set()
        seen: set[Hashable] = set()
        for index, message in _newest_first(messages):
            if priority_of(message) is not Priority.LIVENESS:
                continue
            kind = message.mesh, message.payload[:1]  # The first byte is the `PayloadKind`.
            members = _members(message)
            newest = {member for member in members if (kind, member) not in seen}
            seen.update((kind, member) for member in newest)
            if not newest:
                self.release(message)
                dropped.add(index)
            elif isinstance(message, m.HeartbeatsReceived):
                senders = tuple(sender for sender in message.senders if sender in newest)
                messages[index] = trimmed = replace(message, senders=senders)
                self._bytes += _size(trimmed) - _size(message)
        return dropped


def _newest_first(messages: Sequence[object]) -> Iterator[tuple[int, Gossip]]:
    for index in reversed(range(len(messages))):
        message = messages[index]
        if isinstance(message, Gossip) and not _is_join(message):
            yield index, message


def _is_join(message: Gossip) -> bool:
    return isinstance(message, m.Received) and message.sender is None and message.channel is m.Channel.JOIN


def _size(message: Gossip) -> int:
    count = len(message.senders) if isinstance(message, m.HeartbeatsReceived) else 1
    return len(message.payload) + OVERHEAD_BYTES * count


def _members(message: Gossip) -> tuple[bytes | None, ...]:
    """The senders of a message that was received, or the receivers of a message that is to be sent."""
    if isinstance(message, m.HeartbeatsReceived):
        return message.senders
    if isinstance(message, m.Received):
        return (message.sender,)
    return message.to if isinstance(message, m.Spread) else (message.to,)
