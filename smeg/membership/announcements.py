"""The snapshots that the Membership core sends to the other actors of this node, each when it has changed."""

from __future__ import annotations

from collections.abc import Callable

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.membership.clocks import Clocks
from smeg.membership.first_state import FirstState
from smeg.membership.ledger import Ledger
from smeg.membership.range_digest import EMPTY
from smeg.membership.roster import Verdict
from smeg.membership.settings_watch import SettingsWatch
from smeg.membership.shown_members import ShownMembers
from smeg.model.annex_table import AnnexTable
from smeg.model.members import Members
from smeg.schedule import Schedule


class Announcements:
    """`wall` returns seconds since 1970."""

    def __init__(
        self, own: NodeKey, ledger: Ledger, first_state: FirstState, clocks: Clocks, wall: Callable[[], int]
    ) -> None:
        self._mesh = ledger.mesh
        self._own = own
        self._ledger = ledger
        self._first_state = first_state
        self._wall = wall
        self._settings_watch = SettingsWatch(clocks, wall)
        self._shown = ShownMembers()
        self.hidden: frozenset[NodeKey] = frozenset()
        """The ephemeral members that this node hides."""
        self.has_ended = False
        """Whether this node has the verdict `ended`."""
        self.lagging_digest: bytes | None = None
        """An earlier digest that is announced instead of the digest of the replica."""
        self.replies: list[m.Reply | m.Published] = []
        """The answers to `Publish`. They are sent after the snapshots that show the published documents."""
        self.members = Members()
        """As last announced, together with the hidden ones."""
        self._announced_basis: object = None
        """The versions and states from which the last `MembersChanged` was made."""
        self._announced_annexes = AnnexTable()
        self._announced_authority = m.AuthorityChanged(ledger.mesh, {}, (), {})

    def announce(self, schedule: Schedule) -> list[Message]:
        # The annexes come before the members, because routes are chosen when the members arrive. Otherwise a node would
        # have no routes at first after a restart.
        out = self._announce_annexes() + self._announce_authority(schedule) + self._announce_members()
        out += [*self._announce_digest(), *self.replies]
        self.replies.clear()
        return out

    def _announce_annexes(self) -> list[Message]:
        annexes = self._ledger.replica.annexes
        if annexes is self._announced_annexes or not (annexes or self._announced_annexes):
            return []
        self._announced_annexes = annexes
        return [m.AnnexesChanged(self._mesh, annexes)]

    def _announce_authority(self, schedule: Schedule) -> list[Message]:
        chain, last = self._ledger.chain, self._announced_authority
        clock = self._settings_watch.read(self._ledger.replica.admin_documents, len(self.members), schedule)
        tallies = self._ledger.past.tallies
        is_same = chain.credentials is last.credentials and clock == last.clock and tallies == last.tallies
        if is_same and not self.have_admins_signed():
            return []
        admins = self._ledger.roster.admins.current()
        self._announced_authority = m.AuthorityChanged(
            self._mesh, chain.issuers, admins, self._ledger.replica.admin_documents, chain.credentials, clock, tallies
        )
        return [self._announced_authority]

    def have_admins_signed(self) -> bool:
        """Whether the certificates or other documents of admins have changed since the last announcement."""
        last = self._announced_authority
        return (
            self._ledger.chain.issuers is not last.issuers
            or self._ledger.replica.admin_documents is not last.admin_documents
        )

    def certain_members(self) -> Members:
        """The members, without those whose removals may still be on their way."""
        members, announced = self._ledger.roster.members, self.members
        if not self._first_state.is_misleading:
            return members
        certain = {key: members.get(key) for key in (self._own, *self._first_state.senders())}
        changed = {key: member for key, member in certain.items() if member and key not in announced}
        return announced.change(changed) if changed else announced

    def _announce_members(self) -> list[Message]:
        roster, state = self._ledger.roster, self._first_state
        basis = roster.version, state.arrival, state.is_misleading, state.numbers is None, self.hidden, self.has_ended
        if basis == self._announced_basis:
            return []
        self._announced_basis = basis
        members = self.certain_members()
        members.prepare()
        hidden = self._shown.update(members, self.hidden)
        snapshot = m.MembersChanged(
            self._mesh,
            self._shown.members,
            roster.quarantined,
            own_verdict=(Verdict.ENDED if self.has_ended else roster.verdict(self._own, self._wall())).value,
            gone=() if state.is_misleading else (*hidden, *roster.departures(self.members, self._wall())),
            expired=roster.expired,
            forgotten=roster.forgotten,
            arrival=state.arrival,
            taken_numbers=state.numbers,
            unabridged=members if self.hidden else None,
        )
        self.members = members
        return [snapshot]

    def _announce_digest(self) -> list[Message]:
        digest = self.lagging_digest or self._ledger.replica.digest.of()
        return [m.DigestChanged(self._mesh, digest)] if digest != EMPTY else []
