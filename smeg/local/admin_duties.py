"""The documents that an admin's daemon signs without being asked. On other nodes nothing here signs anything.

It renews certificates (`renewing`, `admins`), confirms members (`confirming`), and ends expired tokens (`invitations`)
and trials of rules (`mesh_rules`). Every ten minutes it also lists the new entries of the mesh's history, so that
others notice if an entry is left out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from smeg import messages as m
from smeg.core import Message
from smeg.documents.admin_documents import seal_history_list
from smeg.documents.records import MAX_ADMITTED
from smeg.documents.removes import HISTORY_LISTS, HistoryList, history_list_key
from smeg.local.admins import renew_admins
from smeg.local.confirming import Confirming
from smeg.local.context import MeshContext
from smeg.local.invitations import TokenExpiry
from smeg.local.mesh_rules import MeshRules
from smeg.local.renewing import LABEL as RENEWED
from smeg.local.renewing import Renewing
from smeg.schedule import Schedule

HISTORY_INTERVAL = 590.0
"""seconds between two lists of the history. It is a little less than the usual time between two regular checks."""


class AdminDuties:
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self.renewing = Renewing(context.directory, context.authority)
        self.rules = MeshRules(context)
        self._confirming = Confirming(context.directory, context.authority)
        self._token_expiry = TokenExpiry(context)
        self._history_at: float | None = None

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.AuthorityChanged):
            self._context.authority.set_admins(message.admins)
        for part in (self.renewing, self._confirming, self._token_expiry):
            part.update(message, now)

    def check_certificates(self, schedule: Schedule) -> bool:
        """Make the regular check, if it is due. Returns whether it was."""
        checked = self.renewing.check(schedule)
        if checked:
            self._context.publishing.annexes.set(RENEWED, self.renewing.annex_body())
        return checked

    def sign(self, schedule: Schedule, regular_check: bool) -> list[Message]:
        """Sign and publish what is due."""
        now = schedule.now
        signed = renew_admins(self._context) if regular_check else []
        signed += self._confirming.confirm(now, regular_check)
        signed += [*self._token_expiry.end_expired(schedule), *self.rules.act(schedule)]
        out: list[Message] = [m.HistoryAsked(self._context.mesh)] if regular_check and self._is_history_due(now) else []
        return [*out, *self._confirming.alarms(), *self._publish(signed, now)]

    def _is_history_due(self, now: float) -> bool:
        due = self._history_at is not None and now >= self._history_at
        if due or self._history_at is None:
            self._history_at = now + HISTORY_INTERVAL
        return due and self._context.authority.is_admin()

    def list_history(self, entries: Iterable[bytes], now: float) -> list[Message]:
        """Sign and publish the lists that have changed. `entries` are ids of 8 bytes."""
        context = self._context
        if not context.authority.is_admin():
            return []
        parts: defaultdict[int, set[bytes]] = defaultdict(set)
        for entry in entries:
            parts[1 + entry[0] % HISTORY_LISTS].add(entry)
        admin, seed = context.authority.admin()
        signed: list[tuple[bytes, ...]] = []
        for part, listed in sorted(parts.items()):
            before = context.directory.admin_documents.get(history_list_key(admin.key, part))
            # If there are too many entries, all admins choose the same ones.
            chosen = frozenset(sorted(listed)[:MAX_ADMITTED])
            if not isinstance(before, HistoryList) or before.entries != chosen:
                serial = max(context.wall(), before.serial + 1 if before is not None else 0)
                document = seal_history_list(context.mesh, admin.document, seed, part, serial, chosen)
                signed.append((admin.document.raw, document.raw))
        return self._publish(signed, now)

    def _publish(self, signed: list[tuple[bytes, ...]], now: float) -> list[Message]:
        return [message for documents in signed for message in self._context.saving.save_as_admin(documents, now)]
