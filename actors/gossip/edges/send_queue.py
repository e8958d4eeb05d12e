"""Queues outgoing gossip, with one FIFO for each receiver, round-robin service, and load shedding by priority.

A receiver's turn drains its FIFO, so a heartbeat never overtakes the updates whose digest it carries. Peers are served
first, then clients with a message to few receivers, then clients that wait only for broadcasts. Each of these classes
is guaranteed a share of every batch, and so are non-members.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import cast

from actors.runtime.gossip_priority import Outgoing, Priority, priority_of
from smeg import messages as m
from smeg.documents.keys import NodeKey

MAX_MESSAGES = 50_000
"""A message to several members counts once for each of them."""
MAX_BYTES = 32 * 1024 * 1024
"""A payload counts once, because its receivers share it."""
MAX_MESSAGES_TO_NON_MEMBERS = 1024
MAX_BYTES_TO_NON_MEMBERS = 16 * 1024 * 1024
"""Non-members have separate limits. The full state of a mesh with thousands of members fits."""
FEW_RECEIVERS = 32
"""A message to more receivers than this counts as a broadcast."""
MIN_SHARE_DIVISOR = 8
"""Each class of receivers may use at least 1/8 of a batch. Non-members never get more."""


@dataclass(slots=True, eq=False)
class _Entry:
    message: Outgoing
    priority: Priority
    sequence_number: int
    dedup_key: Hashable
    """A newer entry with the same key replaces this one, as a heartbeat replaces the previous heartbeat."""
    receivers: tuple[bytes, ...]
    unsent: int = 0
    """The number of receivers for which the message still waits."""


class _Mailboxes:
    """One FIFO for each receiver, with common limits on the number of messages and bytes."""

    def __init__(self, max_messages: int, max_bytes: int) -> None:
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self._by_receiver: dict[bytes, dict[Hashable, _Entry]] = {}
        self._by_priority: tuple[dict[_Entry, None], ...] = tuple({} for _ in Priority)
        self._bytes = 0
        self.messages = 0
        self.dropped = 0

    def add(self, entry: _Entry) -> None:
        self._by_priority[entry.priority][entry] = None
        self._bytes += len(entry.message.payload)
        self.messages += len(entry.receivers)
        entry.unsent = len(entry.receivers)
        for receiver in entry.receivers:
            mailbox = self._by_receiver.setdefault(receiver, {})
            older = mailbox.pop(entry.dedup_key, None)
            if older is not None:
                self._release(older)
            mailbox[entry.dedup_key] = entry

        while self.messages > self._max_messages or self._bytes > self._max_bytes:
            # Drop the newest message of the lowest priority, so that a state transfer in progress stays whole.
            lowest = next(entries for entries in self._by_priority if entries)
            self._drop(next(reversed(lowest)))

    def take(self, receiver: bytes) -> list[_Entry]:
        entries = list(self._by_receiver.pop(receiver, {}).values())
        for entry in entries:
            self._release(entry)
        return entries

    def __contains__(self, receiver: bytes) -> bool:
        return receiver in self._by_receiver

    def _drop(self, entry: _Entry) -> None:
        for receiver in entry.receivers:
            mailbox = self._by_receiver.get(receiver, {})
            if mailbox.get(entry.dedup_key) is entry:
                del mailbox[entry.dedup_key]
                self._release(entry)
                self.dropped += 1
                if not mailbox:
                    del self._by_receiver[receiver]

    def _release(self, entry: _Entry) -> None:
        self.messages -= 1
        entry.unsent -= 1
        if not entry.unsent:
            del self._by_priority[entry.priority][entry]
            self._bytes -= len(entry.message.payload)


_Turns = OrderedDict[bytes, int]
"""Receivers in round-robin order, each with the sequence number of its oldest waiting message."""


class SendQueue:
    """The waiting messages, and for each class of receivers the order in which they are served."""

    def __init__(self, is_peer: Callable[[str, NodeKey], bool]) -> None:
        self._is_peer = is_peer
        self._for_members = _Mailboxes(MAX_MESSAGES, MAX_BYTES)
        self._for_non_members = _Mailboxes(MAX_MESSAGES_TO_NON_MEMBERS, MAX_BYTES_TO_NON_MEMBERS)
        self._peers: _Turns = OrderedDict()
        self._clients: _Turns = OrderedDict()
        self._broadcast: _Turns = OrderedDict()
        self._non_members: _Turns = OrderedDict()
        self.last_number = 0

    def __len__(self) -> int:
        return self._for_members.messages + self._for_non_members.messages

    @property
    def dropped(self) -> int:
        return self._for_members.dropped + self._for_non_members.dropped

    def put(self, message: Outgoing) -> None:
        self.last_number += 1
        number = self.last_number
        priority = priority_of(message)
        is_replaceable = priority is Priority.LIVENESS or (isinstance(message, m.Spread) and message.is_replaceable)
        payload_kind = message.payload[:1]
        dedup_key = (message.mesh, payload_kind) if is_replaceable else number

        if isinstance(message, m.SendNonMember):
            self._for_non_members.add(_Entry(message, priority, number, dedup_key, (message.to,)))
            if message.to in self._for_non_members:
                self._non_members.setdefault(message.to, number)
            return

        receivers = message.to if isinstance(message, m.Spread) else (message.to,)
        if not receivers:
            return
        self._for_members.add(_Entry(message, priority, number, dedup_key, receivers))
        clients = self._clients if len(receivers) <= FEW_RECEIVERS else self._broadcast
        for receiver in receivers:
            turns = self._peers if self._is_peer(message.mesh, receiver) else clients
            turns.setdefault(receiver, number)

    def take(self, size: int) -> list[Outgoing]:
        """Dequeue a batch of about `size` messages, in the order in which they must be sent."""
        taken: dict[_Entry, list[bytes]] = {}
        share = max(1, size // MIN_SHARE_DIVISOR)
        size -= self._take_turns(self._non_members, self._for_non_members, share, taken)
        for turns in (self._peers, self._clients, self._broadcast):
            size -= self._take_turns(turns, self._for_members, max(share, size), taken)
        in_order = sorted(taken, key=lambda entry: entry.sequence_number)
        return [_addressed_to(taken[entry], entry.message) for entry in in_order]

    def has_sent(self, number: int) -> bool:
        """Whether all messages to members up to this sequence number have left the queue."""
        if not self._for_members.messages:
            return True
        for turns in (self._peers, self._clients, self._broadcast):
            oldest = next(iter(turns.values()), None)
            if oldest is not None and oldest <= number:
                return False
        return True

    def _take_turns(self, turns: _Turns, mailboxes: _Mailboxes, size: int, taken: dict[_Entry, list[bytes]]) -> int:
        """Add about `size` messages to `taken`, and return their number."""
        count = 0
        while turns and count < size:
            receiver, _ = turns.popitem(last=False)
            for entry in mailboxes.take(receiver):
                taken.setdefault(entry, []).append(receiver)
                count += 1
        return count


def _addressed_to(receivers: list[bytes], message: Outgoing) -> Outgoing:
    if isinstance(message, m.Spread) and len(receivers) < len(message.to):
        return m.Spread(message.mesh, message.channel, cast("tuple[NodeKey, ...]", tuple(receivers)), message.payload)
    return message
