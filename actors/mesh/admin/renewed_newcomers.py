"""Evicts the thief's machines that a recovery has missed (`smeg/crdt/undo/newcomers.py`), on an admin.

The recovering node may have been evicted or cut off when they joined. But the admin that has renewed such a certificate
knows its invitation, and its own journal shows whether the node has joined since.
"""

from collections.abc import Iterator

from actors.mesh.admin.evicting import evict
from actors.mesh.changes import Change
from actors.mesh.context import Behaviour, MeshContext
from actors.mesh.journal_reader import JournalReader
from actors.mesh.mailbox import Outbox, Update
from smeg import messages as m
from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.crdt.inventory import NodeEntry
from smeg.crdt.undo.newcomers import EVICTION_REASON, Admissions
from smeg.crdt.undo.timeline import Timeline
from smeg.documents.certificates import InviteCertificate
from smeg.documents.removes import Undoing
from smeg.errors import Problem
from smeg.util.schedule import Schedule


class RenewedNewcomers(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._journal = JournalReader(context.mesh)
        self._recoveries: list[Undoing] = []
        self._awaited: Undoing | None = None
        self._admissions: dict[Undoing, Admissions | None] = {}
        """None if the journal cannot tell who had joined at that time."""
        self._is_due = False

    def update(self, message: Update, now: float) -> None:
        self._journal.update(message)
        if isinstance(message, m.AuthorityChanged):
            self._recoveries = [each for each in message.undoings if each.is_recovery]
        self._is_due |= isinstance(message, m.AuthorityChanged | m.MembersChanged)

    def act(self, schedule: Schedule) -> list[Outbox]:
        context = self._context
        self._take_journal()
        is_settled = not (context.committer.blocks_commands or context.committer.has_failed_changes)
        if self._is_due and is_settled and self._awaited is None and not context.directory.is_catching_up:
            self._is_due = False
            self._evict_next()
        return self._journal.act(schedule)

    def _take_journal(self) -> None:
        past = self._journal.take()
        if past is None or self._awaited is None:
            return
        context = self._context
        then = None if past.was_cut_off else Timeline(context.mesh, context.directory.own, past, context.wall()).then
        self._admissions[self._awaited] = None if then is None else Admissions(then)
        self._awaited = None
        self._is_due = True

    def _evict_next(self) -> None:
        """One at a time, because an eviction lists the members that stay."""
        context = self._context
        recent = [each for each in self._recoveries if each.since > context.wall() - JOURNAL_SECONDS]
        if not recent or not context.authority.is_admin():
            return
        for recovery in recent:
            for entry in self._renewed_invitees(recovery):
                if recovery not in self._admissions:
                    self._awaited = recovery
                    self._journal.ask(recovery.since)
                    return
                admissions = self._admissions[recovery]
                if admissions is not None and admissions.is_renewed_newcomer(entry.member.certified):
                    eviction = evict(context, {"mesh": context.mesh, "node": entry.id, "reason": EVICTION_REASON})
                    context.committer.commit(Change(documents=eviction.documents, retry=True))
                    return

    def _renewed_invitees(self, recovery: Undoing) -> Iterator[NodeEntry]:
        """Without admins: only the root key appoints them."""
        directory = self._context.directory
        inventory = directory.inventory
        for key, entry in sorted(inventory.nodes.items()):
            invite = directory.issuers.get(entry.member.certified.original_invite or b"")
            if not isinstance(invite, InviteCertificate) or key in inventory.admin_roles:
                continue
            if directory.issuers[invite.issuer].key == recovery.admin:
                yield entry

    def problems(self) -> list[Problem]:
        return self._journal.problems
