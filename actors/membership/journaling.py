"""Chooses the documents for the journal (`smeg/model/storage/journal.py`), and marks when this node is cut off."""

from collections.abc import Callable, Iterator

from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.crdt.store_changes import StoreChanges
from smeg.crdt.undo.devices import describes_devices
from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import DAY
from smeg.documents.removes import AdminDocument, HistoryList
from smeg.documents.signing import document_hash
from smeg.model.membership.members import Members
from smeg.model.storage.journal import Contact, ContactMark
from smeg.problems.clock_check import EARLIEST_PLAUSIBLE_TIME, TOLERATED_SKEW_SECONDS
from smeg.util.schedule import Schedule

CATCH_UP_SECONDS = 10.0
"""How long this node has to be in contact until it has the changes that it has missed."""


def journaled(changes: StoreChanges) -> Iterator[bytes]:
    """The hashes of the new documents that an undo may need. The lists of the audit log are large, and admins sign them
    anew by themselves."""
    yield from map(document_hash, changes.certificates)
    for accepted in changes.changed.values():
        yield from (each.hash for each in accepted if isinstance(each, AdminDocument) and type(each) is not HistoryList)
    yield from (annex.hash for annex in changes.annexes if describes_devices(annex.label))


def reaches_mesh(own: NodeKey, members: Members, offline: frozenset[NodeKey]) -> bool:
    """Whether this node is in contact with some member, and with half of the peers."""
    if own not in members:
        return False
    absent = [key for key in offline if key in members]
    is_alone = len(members) > 1 and len(absent) == len(members) - 1
    return not is_alone and 2 * sum(map(members.is_peer, absent)) <= len(members.peers)


class Journaling:
    """Emits the `ContactMark`s. `is_in_contact` is polled only in the periodic rounds, so it adds no wake-ups."""

    def __init__(self, mesh: str, wall: Callable[[], int], is_in_contact: Callable[[], bool]) -> None:
        self._mesh = mesh
        self._wall = wall
        self._is_in_contact = is_in_contact
        self._before_start: list[bytes] = []
        """The hashes of the documents from the disk or a join. The journal may lack the former, as after an upgrade."""
        self._last: ContactMark | None = None
        self._seen_at = 0
        """The wall-clock time of the last check."""
        self._offset = 0.0
        """Of the wall clock from the monotonic one. It changes when the clock is set, and during a suspend."""
        self._connected_at: float | None = None

    def note(self, changes: StoreChanges) -> tuple[bytes, ...]:
        """The hashes to journal now."""
        if self._last is not None:
            return tuple(journaled(changes))
        self._before_start += journaled(changes)
        return ()

    def start(self, now: float) -> list[m.DocumentsLearned]:
        """Call this once the mesh is on disk. Further calls do nothing."""
        if self._last is not None:
            return []
        self._note_clocks(now)
        self._connected_at = now + CATCH_UP_SECONDS
        arrived, self._before_start = tuple(self._before_start), []
        return self._mark(Contact.STARTED, self._seen_at, arrived)

    def start_again(self, store: DocumentStore, now: float) -> list[m.DocumentsLearned]:
        """The database may have lost the journal, or the latest changes."""
        if self._last is None:
            return []
        replica = store.replica
        changed = {key: replica.statements(key) for key in replica}
        annexes = [annex for key in replica for annex in replica.sorted_annexes(key)]
        self._last = None
        self.note(StoreChanges(changed, annexes, store.chain.documents()))
        return self.start(now)

    def act(self, schedule: Schedule, is_round_due: bool) -> list[m.DocumentsLearned]:
        has_caught_up = schedule.is_due(self._connected_at)
        if self._last is None or not (is_round_due or has_caught_up):
            return []
        seen_at, offset = self._seen_at, self._offset
        self._note_clocks(schedule.now)
        has_clock_jumped = abs(self._offset - offset) > TOLERATED_SKEW_SECONDS
        was_connected = self._last.contact is Contact.CONNECTED

        if has_clock_jumped or self._seen_at < EARLIEST_PLAUSIBLE_TIME or not self._is_in_contact():
            self._connected_at = None
            return self._mark(Contact.CUT_OFF, seen_at) if was_connected else []

        # The daily mark has the journal forget what is too old.
        if has_caught_up or (was_connected and self._seen_at >= self._last.at + DAY):
            self._connected_at = None
            return self._mark(Contact.CONNECTED, self._seen_at)
        if not was_connected and self._connected_at is None:
            self._connected_at = schedule.now + CATCH_UP_SECONDS
            schedule.wake_at(self._connected_at)
        return []

    def note_eviction(self) -> list[m.DocumentsLearned]:
        """The mesh stops before the next round would notice that this node is cut off."""
        self._connected_at = None
        was_connected = self._last is not None and self._last.contact is Contact.CONNECTED
        return self._mark(Contact.CUT_OFF, self._wall()) if was_connected else []

    def _note_clocks(self, now: float) -> None:
        self._seen_at = self._wall()
        self._offset = self._seen_at - now

    def _mark(self, contact: Contact, at: int, arrived: tuple[bytes, ...] = ()) -> list[m.DocumentsLearned]:
        self._last = ContactMark(at, contact)
        return [m.DocumentsLearned(self._mesh, (), journaled=arrived, mark=self._last)]
