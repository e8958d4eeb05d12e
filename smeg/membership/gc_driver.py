"""This node's part in dropping the past (`garbage_collection.py`): it renews the end of its record, and as a peer it
signs tallies.

Both go by the clocks of most members, not by this host's alone (`clocks.py`). A tally needs this host's clock, the
others' clocks and all living members to agree that its time is over. So a wrong clock can at worst delay the dropping.

All peers check at a random moment whether a tally is due, and the first two sign it. Times called `now` or `…_at` are
monotonic seconds, and all others are seconds since 1970.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import MAX_TIME, InviteCertificate, Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import RECORD_TERM_SECONDS, Member
from smeg.documents.removes import AdminDocument
from smeg.documents.tallies import Tally
from smeg.membership.clocks import ClockError, Clocks
from smeg.membership.document_store import DocumentStore
from smeg.membership.store_changes import StoreChanges

STEP_SECONDS = 6 * 3600
"""Between two renewals of a record, and between two horizons."""
KEPT_SECONDS = 12 * 3600
"""From the end of a record until it may be dropped. A node whose clock is behind by less still believes the tally."""
SIGNERS = 2
"""So the counts outlast the loss of one record."""
MIN_DELAY_SECONDS = 60.0
MAX_DELAY_SECONDS = 600.0
"""Until a peer checks whether a tally is due. In a larger mesh it waits longer, so that only a few sign at once."""
ALONE_SECONDS = 120.0
"""How long a renewal waits for the clocks of other members, if none of them is up."""
UNCHECKED_SECONDS = 600.0
"""The same, if some are up."""


class GcDriver:
    def __init__(
        self, own: NodeKey, store: DocumentStore, clocks: Clocks, wall: Callable[[], int], random: Random
    ) -> None:
        self._own = own
        self._store = store
        self._gc = store.gc
        self._clocks = clocks
        self._wall = wall
        self._random = random
        self._renewal_due_at: float | None = None
        self._check_at: float | None = None
        self._checked: tuple[int, Mapping[NodeKey, Tally]] | None = None
        """The inputs of the last check for a tally."""
        self._followed: tuple[Mapping[NodeKey, Tally], bool] | None = None
        """The inputs of the last choice of the horizon."""
        self._retired: tuple[Mapping[NodeKey, AdminDocument], bool] | None = None
        """The inputs of the last search for documents of retired tokens."""
        self._has_given_up = False

    def _error(self, now: float) -> ClockError:
        return self._clocks.error(self._wall(), now, len(self._store.roster.members) - 1)

    def likely_time(self, now: float) -> int:
        return self._wall() - self._error(now).likely

    @property
    def has_ended(self) -> bool:
        """Whether this node is ephemeral, and has been away for so long that it has to join again."""
        record = self._store.replica.records.get(self._own)
        return self._has_given_up or (record is not None and self._gc.has_ended(record))

    def follow_horizon(self, now: float, has_polled: bool) -> StoreChanges | None:
        """Drop the documents that lie behind the horizon. None if the horizon is the same as before."""
        store, gc = self._store, self._gc
        inputs = gc.published, store.roster.members.has_member_without_gc
        if not (gc.published or gc.tallies) or (inputs == self._followed and not has_polled):
            return None
        self._followed = inputs
        error = self._error(now)
        if error.is_checked and abs(error.upper - error.likely) <= KEPT_SECONDS:
            gc.clocks_agree_on(self._wall() - error.likely)
        if not gc.choose_horizon(self._wall() - error.upper):
            return None
        return store.collect_garbage(self._own, self._wall())

    def follow_retired_tokens(self) -> StoreChanges | None:
        """Drop the documents of retired tokens. None if nothing has changed since the last call."""
        roster = self._store.roster
        inputs = self._store.replica.admin_documents, roster.members.all_support_retiring
        if not roster.removals.retired or inputs == self._retired:
            return None
        self._retired = inputs
        return self._store.drop_retired_tokens(self._wall())

    def poll(self, offline: frozenset[NodeKey], now: float) -> list[Message]:
        """Call this at intervals, once this node has all documents."""
        own = self._store.roster.members.get(self._own) or self._store.roster.quarantined.get(self._own)
        if own is None or self.has_ended:
            return []
        ends = self._next_end(own, offline, now) if own.is_ephemeral else own.record.ends
        tally = self._next_tally(own, offline, now)
        is_same = ends == own.record.ends and tally is None
        return [] if is_same else [m.RecordUpkeep(self._store.mesh, ends, tally)]

    # The end of this node's record.

    def _next_end(self, own: Member, offline: frozenset[NodeKey], now: float) -> int:
        ends, wanted = own.record.ends, min(self.likely_time(now) + RECORD_TERM_SECONDS, MAX_TIME)
        if wanted < ends + STEP_SECONDS:
            self._renewal_due_at = None
            return ends
        if self._renewal_due_at is None:
            self._renewal_due_at = now
        waited = now - self._renewal_due_at
        if self._error(now).is_checked or waited >= UNCHECKED_SECONDS:
            return wanted
        if waited < ALONE_SECONDS or not self._is_alone(own, offline):
            return ends
        self._has_given_up = self._can_only_join_again(own)
        return ends if self._has_given_up else wanted

    def _is_alone(self, own: Member, offline: frozenset[NodeKey]) -> bool:
        members = self._store.roster.members
        partners = members.rings.peers if own.role is Role.CLIENT else members
        return all(key in offline for key in partners if key != self._own)

    def _can_only_join_again(self, own: Member) -> bool:
        """All peers that this node knew may be gone, while its token still leads to others. A clock that is beyond the
        token's end may be wrong, and joining would fail anyway."""
        invite = self._store.chain.issuer(own.certified.joined_with or b"")
        knew_peers = any(key != self._own for key in self._store.roster.members.rings.peers)
        if not isinstance(invite, InviteCertificate) or not knew_peers or not own.record.ends:
            return False
        return own.record.ends + KEPT_SECONDS < self._wall() < invite.deadline

    # Tallies.

    def _next_tally(self, own: Member, offline: frozenset[NodeKey], now: float) -> bytes | None:
        """The tally that this node's record should have. None if the record can stay as it is."""
        members, error = self._store.roster.members, self._error(now)
        if (
            own.role is not Role.PEER
            or self._own not in members
            or members.has_member_without_gc
            or not error.is_checked
        ):
            return None
        latest = _step_before(self._wall() - max(error.upper, 0) - KEPT_SECONDS)
        inputs = latest, self._gc.believed
        if self._check_at is None and inputs != self._checked:
            spread = min(MAX_DELAY_SECONDS, MIN_DELAY_SECONDS + len(members))
            self._check_at = now + MIN_DELAY_SECONDS + self._random.uniform(0, spread)
        if self._check_at is None or now < self._check_at:
            return None
        living = (member for key, member in members.table.items() if key not in offline and member.is_ephemeral)
        before = min([latest, *(_step_before(member.record.ends) for member in living if member.record.ends)])
        # A member that holds the horizon back may soon turn out to be dead.
        self._check_at, self._checked = None, inputs if before == latest else None
        return self._missing_tally(before, own)

    def _missing_tally(self, before: int, own: Member) -> bytes | None:
        gc = self._gc
        tally = gc.count(max(before, gc.horizon.before))
        # If the horizon is lost, this node's own count may be all that is left of the dropped uses.
        is_lost = bool(gc.tallies) and not gc.horizon.before
        if tally.before > gc.horizon.before and not is_lost and not gc.ended(tally):
            tally = gc.count(gc.horizon.before)
        signers = gc.signers(tally)
        if self._own in signers:
            return None
        if tally.before and len(signers) < SIGNERS:
            return tally.pack()
        return b"" if own.record.tally else None


def _step_before(time: int) -> int:
    return max(0, time - time % STEP_SECONDS)
