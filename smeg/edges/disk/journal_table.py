"""Stores the journal (`smeg/model/storage/journal.py`) in two tables of the database, in the documents' transactions.

A row is one stay of a document on this node, and gets the bytes when the document is dropped. A mark says how this node
was connected from its time on. The tables are no schema version, so that 2.0.0 still opens the database.

Once the dropped documents exceed `MAX_BYTES`, the journal is *full*: it keeps only the documents that arrived before
that. So a flood costs the times after it, and never the state before it.
"""

import sqlite3
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.model.storage.journal import Contact, ContactMark, JournalEntry, Past

MAX_BYTES = 96 * 2**20
"""For each mesh. 3,000 members whose access is extended daily need two thirds of it."""
_GRACE_SECONDS = 3600
"""Lets a command that is given `JOURNAL_SECONDS` ask its questions."""
_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS journal (mesh TEXT NOT NULL, hash BLOB NOT NULL, arrived INTEGER NOT NULL,"
    " dropped INTEGER, size INTEGER NOT NULL DEFAULT 0, bytes BLOB)",
    "CREATE UNIQUE INDEX IF NOT EXISTS journal_present ON journal (mesh, hash) WHERE dropped IS NULL",
    "CREATE INDEX IF NOT EXISTS journal_dropped ON journal (mesh, dropped, size) WHERE dropped IS NOT NULL",
    "CREATE TABLE IF NOT EXISTS journal_marks (mesh TEXT NOT NULL, at INTEGER NOT NULL, contact TEXT NOT NULL,"
    " full_since INTEGER, kept_bytes INTEGER NOT NULL)",
    "CREATE INDEX IF NOT EXISTS journal_marks_of_mesh ON journal_marks (mesh)",
)

type Fetch = Callable[[bytes], bytes | None]
"""Returns the stored document with a hash."""


class _Mark(NamedTuple):
    at: int
    contact: str
    full_since: int | None


class JournalTable:
    """The journal of one mesh. The caller begins and commits transactions. Methods raise `sqlite3.Error`."""

    def __init__(self, database: sqlite3.Connection, mesh: str) -> None:
        self._database = database
        self._mesh = mesh

    def _run(self, statement: str, *values: object) -> sqlite3.Cursor:
        """`?1` is the mesh, and the values follow from `?2` on."""
        return self._database.execute(statement, (self._mesh, *values))

    def _exists(self) -> bool:
        query = "SELECT 1 FROM sqlite_master WHERE name = 'journal_marks'"
        return self._database.execute(query).fetchone() is not None

    def clear(self) -> None:
        if self._exists():
            self._run("DELETE FROM journal WHERE mesh = ?1")
            self._run("DELETE FROM journal_marks WHERE mesh = ?1")

    def write(self, entry: JournalEntry, dropped: Mapping[bytes, bytes], fetch: Fetch) -> None:
        """Call this after the documents were changed. `dropped` has the deleted ones, by hash."""
        if entry.marks and not self._exists():
            for statement in _SCHEMA:
                self._database.execute(statement)
        for mark in entry.marks:
            self._add_mark(mark, fetch, dropped)
        last = self._last_mark() if self._exists() else None
        if last is None:
            return

        # A clock that is behind must not date a document back.
        now = max(entry.at, last.at)
        kept_bytes = self._drop(dropped, now, last.full_since)
        if kept_bytes and last.full_since is None and self._count_kept(kept_bytes) > MAX_BYTES:
            self._insert_mark(_Mark(now, last.contact, full_since=now))
        for digest in entry.arrived:
            if fetch(digest) is not None:
                self._run("INSERT OR IGNORE INTO journal (mesh, hash, arrived) VALUES (?1, ?2, ?3)", digest, now)

    def _drop(self, dropped: Mapping[bytes, bytes], now: int, full_since: int | None) -> int:
        """Returns how many bytes that has added to the journal."""
        present = "mesh = ?1 AND hash = ?2 AND dropped IS NULL"
        kept = 0
        for digest, raw in dropped.items():
            if full_since is not None:
                self._run(f"DELETE FROM journal WHERE {present} AND arrived >= ?3", digest, full_since)
            update = f"UPDATE journal SET dropped = ?3, size = ?4, bytes = ?5 WHERE {present}"
            kept += len(raw) * self._run(update, digest, now, len(raw), raw).rowcount
        return kept

    def _kept_bytes(self) -> int:
        return int(self._run("SELECT total(size) FROM journal WHERE mesh = ?1 AND dropped IS NOT NULL").fetchone()[0])

    def _count_kept(self, added: int) -> int:
        """Returns the new `_kept_bytes`. The last mark has a running total, so that no write scans the journal."""
        last = "rowid = (SELECT max(rowid) FROM journal_marks WHERE mesh = ?1)"
        self._run(f"UPDATE journal_marks SET kept_bytes = kept_bytes + ?2 WHERE {last}", added)
        return int(self._run(f"SELECT kept_bytes FROM journal_marks WHERE {last}").fetchone()[0])

    def _last_mark(self) -> _Mark | None:
        query = "SELECT at, contact, full_since FROM journal_marks WHERE mesh = ?1 ORDER BY rowid DESC LIMIT 1"
        row = self._run(query).fetchone()
        return None if row is None else _Mark(*row)

    def _insert_mark(self, mark: _Mark) -> None:
        self._run("INSERT INTO journal_marks VALUES (?1, ?2, ?3, ?4, ?5)", *mark, self._kept_bytes())

    def _add_mark(self, mark: ContactMark, fetch: Fetch, dropped: Mapping[bytes, bytes]) -> None:
        at = mark.at
        if mark.contact is Contact.STARTED:
            self._restart_if_incomplete(lambda digest: dropped.get(digest) or fetch(digest))
            at = max(at, self._latest_change(before=None))
        elif mark.contact is Contact.CONNECTED:  # Only a connected node has compared its clock with others.
            self._date_back_to(at)
            self._forget_before(at - JOURNAL_SECONDS - _GRACE_SECONDS)

        last = self._last_mark() or _Mark(at, mark.contact, None)
        is_still_full = last.full_since is not None and self._kept_bytes() > MAX_BYTES
        self._insert_mark(_Mark(max(at, last.at), mark.contact, last.full_since if is_still_full else None))

    def _restart_if_incomplete(self, fetch: Fetch) -> None:
        """A document may have been deleted without its row: by 2.0.0 after a rollback, or because it was damaged."""
        present = self._run("SELECT hash FROM journal WHERE mesh = ?1 AND dropped IS NULL").fetchall()
        if any(fetch(digest) is None for (digest,) in present):
            self.clear()

    def _date_back_to(self, now: int) -> None:
        """Correct the times of a clock that was ahead."""
        if self._run("UPDATE journal_marks SET at = ?2 WHERE mesh = ?1 AND at > ?2", now).rowcount:
            self._run("UPDATE journal_marks SET full_since = ?2 WHERE mesh = ?1 AND full_since > ?2", now)
            self._run("UPDATE journal SET arrived = ?2 WHERE mesh = ?1 AND arrived > ?2", now)
            self._run("UPDATE journal SET dropped = ?2 WHERE mesh = ?1 AND dropped > ?2", now)

    def _forget_before(self, horizon: int) -> None:
        self._run("DELETE FROM journal WHERE mesh = ?1 AND dropped <= ?2", horizon)
        in_effect = "SELECT max(rowid) FROM journal_marks WHERE mesh = ?1 AND at <= ?2"
        self._run(f"DELETE FROM journal_marks WHERE mesh = ?1 AND rowid < ({in_effect})", horizon)
        self._run("UPDATE journal_marks SET at = ?2 WHERE mesh = ?1 AND at < ?2", horizon)

    def _latest_change(self, before: int | None) -> int:
        """When a document last arrived. 0 if none has."""
        query = "SELECT max(arrived) FROM journal WHERE mesh = ?1 AND (?2 IS NULL OR arrived < ?2)"
        return self._run(query, before).fetchone()[0] or 0

    def read(self, time: int, documents: Mapping[bytes, bytes]) -> Past:
        """`documents` are those of the database, by hash."""
        present = tuple(documents.values())
        query = "SELECT at, contact, full_since FROM journal_marks WHERE mesh = ?1 ORDER BY rowid"
        marks = [_Mark(*row) for row in self._run(query)] if self._exists() else []
        if not marks:
            return Past(time, present)

        replaced: list[bytes] = []
        then: list[bytes | None] = []
        query = "SELECT hash, arrived, dropped, bytes FROM journal WHERE mesh = ?1 ORDER BY rowid"
        for digest, arrived, dropped, raw in self._run(query).fetchall():
            if dropped is not None:
                replaced.append(raw)
            if arrived <= time and (dropped is None or dropped > time):
                then.append(raw or documents.get(digest))

        earlier = [mark for mark in marks if mark.at <= time]
        full_since = earlier[-1].full_since if earlier else None
        if not earlier or full_since is not None or None in then:
            return Past(time, present, tuple(replaced), begins=marks[0].at, full_since=full_since)
        was_cut_off = earlier[-1].contact != Contact.CONNECTED or self._may_have_been_down(time, marks[len(earlier) :])
        return Past(time, present, tuple(replaced), tuple(filter(None, then)), was_cut_off, marks[0].at)

    def _may_have_been_down(self, time: int, later: list[_Mark]) -> bool:
        """A crash leaves no mark. So a time before a start is in doubt, unless a document arrived in between. That
        does not matter if this node had missed nothing, and so got no document when it caught up."""
        if not later or later[0].contact != Contact.STARTED:
            return False
        started = later[0].at
        if self._latest_change(before=started) >= time:
            return False
        return self._latest_change(before=_first_connected(later)) >= started


def _first_connected(marks: Iterable[_Mark]) -> int | None:
    return next((mark.at for mark in marks if mark.contact == Contact.CONNECTED), None)
