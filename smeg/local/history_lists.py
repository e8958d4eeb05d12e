"""An admin's daemon signs lists of the entries in the mesh's history. So others notice if an entry is left out.

It does so ten minutes after its start, and every ten minutes if there are new entries.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from smeg.documents.admin_documents import seal_history_list
from smeg.documents.records import MAX_ADMITTED
from smeg.documents.removes import HISTORY_LISTS, HistoryList, history_list_key
from smeg.local.authority import Authority
from smeg.local.directory import MemberDirectory

INTERVAL = 590.0
"""seconds between two lists. `is_due` is called every ten minutes."""


class HistoryLists:
    def __init__(self, directory: MemberDirectory, authority: Authority) -> None:
        self._directory = directory
        self._authority = authority
        self._due_at: float | None = None

    def is_due(self, now: float) -> bool:
        """Whether this node should ask for the entries of the history now. Has to be called regularly."""
        due = self._due_at is not None and now >= self._due_at
        if due or self._due_at is None:
            self._due_at = now + INTERVAL
        return due and self._authority.is_admin()

    def sign(self, entries: Iterable[bytes]) -> list[tuple[bytes, ...]]:
        """The documents of the lists that have changed. `entries` are ids of 8 bytes."""
        if not self._authority.is_admin():
            return []
        parts: defaultdict[int, set[bytes]] = defaultdict(set)
        for entry in entries:
            parts[1 + entry[0] % HISTORY_LISTS].add(entry)
        admin, seed = self._authority.admin()
        mesh, by = self._authority.mesh, admin.document
        signed: list[tuple[bytes, ...]] = []
        for part, listed in sorted(parts.items()):
            known = self._directory.admin_documents.get(history_list_key(admin.key, part))
            # If there are too many entries, all admins choose the same ones.
            chosen = frozenset(sorted(listed)[:MAX_ADMITTED])
            if not isinstance(known, HistoryList) or known.entries != chosen:
                serial = max(self._authority.wall(), known.serial + 1 if known is not None else 0)
                signed.append((by.raw, seal_history_list(mesh, by, seed, part, serial, chosen).raw))
        return signed
