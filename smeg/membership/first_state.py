"""The first state: all documents of a mesh, for a node that has joined or has lost its database.

They fill many payloads, and a part of them can mislead: a node seems to be a member until its eviction arrives, and an
IPv4 address seems to be free. So the sender puts the present members first, and says beforehand what will follow
(`Outline`). The receiver (`FirstState`) uses these members at once. It holds all others back until it has everything.

Releases 1 to 3 send no outline, and send removals after all records. Of their state only the sender itself counts at
once, and the others when the removals are over.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.signing import MAX_DOCUMENT
from smeg.errors import RemoteError
from smeg.membership.ledger import Ledger
from smeg.model import ipv4
from smeg.model.arrival import Arrival
from smeg.schedule import Schedule
from smeg.wire import MAX_PAYLOAD, OUTLINE_SINCE, PayloadKind, expect, pack

INTERRUPTED_AFTER = 5.0
"""seconds without a payload."""
OVERDUE_AFTER = 10.0
"""seconds after the first interruption in which other members are asked."""
_COUNTS = struct.Struct(">II")
_MOST_NUMBERS = 25_000
"""IPv4 numbers that fit into an outline."""
_FULL_PAYLOAD = MAX_PAYLOAD - 3 * MAX_DOCUMENT
"""bytes. A smaller payload had room for another record with its certificates, so it is the last one."""


@dataclass(frozen=True, slots=True)
class Outline:
    """The items of `STATE_OUTLINE`."""

    of_members: int
    """The number of payloads at the beginning that have no records but those of members."""
    total: int
    """The number of all payloads; 0 if the sender still waits for documents itself."""
    numbers: frozenset[int] | None = None
    """The IPv4 numbers that are taken. With them, the receiver can choose its own before the annexes arrive."""

    def packed(self) -> bytes:
        numbers = [] if self.numbers is None else [struct.pack(f">{len(self.numbers)}H", *sorted(self.numbers))]
        return pack(PayloadKind.STATE_OUTLINE, [_COUNTS.pack(self.of_members, self.total), *numbers])


def read_outline(items: list[bytes]) -> Outline:
    """Further items are ignored. Raises `RemoteError`."""
    (counts,) = expect(items[:1], _COUNTS.size)
    of_members, total = _COUNTS.unpack(counts)
    if len(items) < 2:
        return Outline(of_members, total)
    if len(items[1]) % 2:
        raise RemoteError("malformed", "the list of IPv4 numbers has the wrong length")
    return Outline(of_members, total, frozenset(struct.unpack(f">{len(items[1]) // 2}H", items[1])))


@dataclass(slots=True)
class _Transfer:
    outline: Outline | None
    """None if the sender is of an earlier release."""
    received: int = 0
    """payloads."""


class FirstState:
    """Sends the state of the node `own`, and follows the arrival of its own. Senders are named by their CURVE keys."""

    def __init__(self, own: NodeKey, ledger: Ledger) -> None:
        self._own = own
        self._ledger = ledger
        self.arrival = Arrival.COMPLETE
        self.is_misleading = False
        """Whether the roster may have members whose removals are still to come."""
        self.numbers: frozenset[int] | None = None
        """The IPv4 numbers from an outline, until the state is complete."""
        self._transfers: dict[bytes, _Transfer] = {}
        self._interrupted_at: float | None = None
        self._overdue_at: float | None = None

    # Sending.

    def payloads_for(self, asker: Member) -> list[bytes]:
        """All documents of the mesh."""
        ledger = self._ledger
        of_members, others = ledger.repair.full_state((self._own, asker.key), ledger.roster.members)
        payloads = [*of_members, *others]
        if asker.record.protocol < OUTLINE_SINCE:
            return payloads
        if self.arrival.is_awaited:
            return [Outline(0 if self.is_misleading else len(of_members), 0).packed(), *payloads]
        numbers = self._numbers_for(asker.key) if len(payloads) > 1 else None
        return [Outline(len(of_members), len(payloads), numbers).packed(), *payloads]

    def _numbers_for(self, asker: NodeKey) -> frozenset[int] | None:
        """None if the asker has a number from before it lost its database: it has to wait for that annex."""
        published = ipv4.published(self._ledger.replica.annexes)
        return None if asker in published or len(published) > _MOST_NUMBERS else frozenset(published.values())

    # Receiving.

    def expect(self) -> None:
        """This node knows no other member yet."""
        self.arrival = Arrival.UNDER_WAY

    def completed(self) -> None:
        self.arrival = Arrival.COMPLETE
        self.is_misleading = False
        self.numbers = None
        self._transfers.clear()

    def senders(self) -> list[NodeKey]:
        """The members that are sending their state."""
        holders = map(self._ledger.roster.members.holder, self._transfers)
        return [holder for holder in holders if holder is not None]

    def add_outline(self, sender: bytes, outline: Outline, now: float) -> None:
        if self.arrival is not Arrival.COMPLETE:
            self._transfers[sender] = _Transfer(outline)
            self.numbers = outline.numbers
            self._note_progress(now)

    def may_mislead(self, sender: bytes) -> bool:
        """Whether the next payload of this sender may have records of nodes that are not members."""
        if not self.arrival.is_awaited:
            return False
        transfer = self._transfers.get(sender)
        return transfer is None or transfer.outline is None or transfer.received >= transfer.outline.of_members

    def add_payload(self, sender: bytes, size: int, has_annexes: bool, now: float) -> bool:
        """The ledger has taken a payload of `size` bytes. Returns whether the sender has to be asked something, because
        only its answer will show where the state ends."""
        if self.arrival is Arrival.COMPLETE:
            return False
        self.is_misleading |= self.may_mislead(sender)
        self._note_progress(now)
        transfer = self._transfers.setdefault(sender, _Transfer(None))
        transfer.received += 1
        if transfer.outline is not None:
            if transfer.received == transfer.outline.total:
                self.completed()
            return False
        if size < _FULL_PAYLOAD:
            self.completed()
            return False
        if has_annexes:
            self.is_misleading = False
        return transfer.received == 1

    def add_other_message(self, sender: bytes) -> None:
        """A sender queues its whole state at once, so its next message comes after the end."""
        transfer = self._transfers.get(sender)
        if transfer is not None and transfer.outline is None:
            self.completed()

    def _note_progress(self, now: float) -> None:
        if self.arrival.is_awaited:
            self.arrival = Arrival.UNDER_WAY
            self._interrupted_at = now + INTERRUPTED_AFTER

    def act(self, schedule: Schedule) -> None:
        """Notice that nothing comes. The time runs from when this node has a record, because only then it can ask."""
        if self.arrival is Arrival.UNDER_WAY:
            if self._interrupted_at is None and self._own in self._ledger.replica.records:
                self._note_progress(schedule.now)
            if schedule.is_due(self._interrupted_at):
                self.arrival = Arrival.INTERRUPTED
                self._overdue_at = self._overdue_at or schedule.now + OVERDUE_AFTER
        if self.arrival is Arrival.INTERRUPTED and schedule.is_due(self._overdue_at):
            self.arrival = Arrival.OVERDUE
            self.is_misleading = False
