"""The messages that the Gossip actor has yet to send. The actor takes them in slices, and reads in between.

Receivers take turns. In its turn a receiver gets all messages that wait for it, in their order. So a heartbeat never
overtakes the news whose digest it carries. Peers come first, then the receivers of messages to few members, and then
the clients that only wait for messages to a crowd. Each of these groups has a part of every slice, and so do strangers.

The queue has no socket and no clock, and serves the real Gossip actor and the simulated one.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import cast

from actors.runtimes.gossip_priority import Outgoing, Priority, priority_of
from smeg import messages as m
from smeg.documents.keys import NodeKey

MAX_MESSAGES = 50_000
"""A message to several members counts once for each of them."""
MAX_BYTES = 32 * 1024 * 1024
"""A payload counts once, because its receivers share it."""
MAX_MESSAGES_TO_NON_MEMBERS = 1024
MAX_BYTES_TO_NON_MEMBERS = 16 * 1024 * 1024
"""Strangers have room of their own. The whole state of a mesh with thousands of members fits into it."""
FEW_RECEIVERS = 32
SMALLEST_SHARE = 8
"""Each group of receivers may use one part in so many of each slice. Strangers never get more."""


@dataclass(slots=True, eq=False)
class _Entry:
    message: Outgoing
    need: Priority
    number: int
    """Counts the messages that were put into the queue."""
    place: Hashable
    """Each receiver has one message in each place. So a sign of life replaces the older one of its kind."""
    receivers: tuple[bytes, ...]
    unsent: int = 0
    """The number of receivers for which the message still waits."""


class _Mailboxes:
    """The messages for each receiver, within a limit."""

    def __init__(self, max_messages: int, max_bytes: int) -> None:
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self._by_receiver: dict[bytes, dict[Hashable, _Entry]] = {}
        self._by_need: tuple[dict[_Entry, None], ...] = tuple({} for _ in Priority)
        self._bytes = 0
        self.messages = 0
        self.dropped = 0

    def add(self, entry: _Entry) -> None:
        self._by_need[entry.need][entry] = None
        self._bytes += len(entry.message.payload)
        self.messages += len(entry.receivers)
        entry.unsent = len(entry.receivers)
        for receiver in entry.receivers:
            mailbox = self._by_receiver.setdefault(receiver, {})
            if (older := mailbox.pop(entry.place, None)) is not None:
                self._release(older)
            mailbox[entry.place] = entry
        while self.messages > self._max_messages or self._bytes > self._max_bytes:
            # Of equally needed messages the newest is dropped, so that a state in several parts stays whole if it can.
            self._drop(next(reversed(next(filter(None, self._by_need)))))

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
            if mailbox.get(entry.place) is entry:
                del mailbox[entry.place]
                self._release(entry)
                self.dropped += 1
                if not mailbox:
                    del self._by_receiver[receiver]

    def _release(self, entry: _Entry) -> None:
        self.messages -= 1
        entry.unsent -= 1
        if not entry.unsent:
            del self._by_need[entry.need][entry]
            self._bytes -= len(entry.message.payload)


_Turns = OrderedDict[bytes, int]
"""Receivers in the order of their turns, each with the number of the message for which it got the turn."""


class SendQueue:
    """`is_peer` takes a mesh and a member."""

    def __init__(self, is_peer: Callable[[str, NodeKey], bool]) -> None:
        self._is_peer = is_peer
        self._for_members = _Mailboxes(MAX_MESSAGES, MAX_BYTES)
        self._for_strangers = _Mailboxes(MAX_MESSAGES_TO_NON_MEMBERS, MAX_BYTES_TO_NON_MEMBERS)
        self._peers: _Turns = OrderedDict()
        self._few: _Turns = OrderedDict()
        self._crowd: _Turns = OrderedDict()
        self._strangers: _Turns = OrderedDict()
        self.last_number = 0
        """The number of the message that was last put into the queue."""

    def __len__(self) -> int:
        """A message to several members counts once for each of them."""
        return self._for_members.messages + self._for_strangers.messages

    @property
    def dropped(self) -> int:
        """The number of messages for which there was no room."""
        return self._for_members.dropped + self._for_strangers.dropped

    def put(self, message: Outgoing) -> None:
        self.last_number = number = self.last_number + 1
        need = priority_of(message)
        is_replaceable = need is Priority.LIVENESS or (isinstance(message, m.Spread) and message.is_replaceable)
        place = (message.mesh, message.payload[:1]) if is_replaceable else number
        if isinstance(message, m.SendNonMember):
            self._for_strangers.add(_Entry(message, need, number, place, (message.to,)))
            if message.to in self._for_strangers:
                self._strangers.setdefault(message.to, number)
            return
        receivers = message.to if isinstance(message, m.Spread) else (message.to,)
        if not receivers:
            return
        self._for_members.add(_Entry(message, need, number, place, receivers))
        clients = self._few if len(receivers) <= FEW_RECEIVERS else self._crowd
        for receiver in receivers:
            (self._peers if self._is_peer(message.mesh, receiver) else clients).setdefault(receiver, number)

    def take(self, size: int) -> list[Outgoing]:
        """Remove the next slice, which has about `size` messages. They have to be sent in this order."""
        taken: dict[_Entry, list[bytes]] = {}
        share = max(1, size // SMALLEST_SHARE)
        size -= self._take_turns(self._strangers, self._for_strangers, share, taken)
        for turns in (self._peers, self._few, self._crowd):
            size -= self._take_turns(turns, self._for_members, max(share, size), taken)
        return [_part_for(taken[entry], entry.message) for entry in sorted(taken, key=lambda entry: entry.number)]

    def has_sent(self, number: int) -> bool:
        """Whether all messages to members up to the message with this number have left the queue."""
        waiting = (next(iter(turns.values())) for turns in (self._peers, self._few, self._crowd) if turns)
        return not self._for_members.messages or all(oldest > number for oldest in waiting)

    def _take_turns(self, turns: _Turns, mailboxes: _Mailboxes, size: int, taken: dict[_Entry, list[bytes]]) -> int:
        """Add about `size` messages to `taken`, and return their number."""
        count = 0
        while turns and count < size:
            receiver, _ = turns.popitem(last=False)
            for entry in mailboxes.take(receiver):
                taken.setdefault(entry, []).append(receiver)
                count += 1
        return count


def _part_for(receivers: list[bytes], message: Outgoing) -> Outgoing:
    if isinstance(message, m.Spread) and len(receivers) < len(message.to):
        return m.Spread(message.mesh, message.channel, cast("tuple[NodeKey, ...]", tuple(receivers)), message.payload)
    return message
