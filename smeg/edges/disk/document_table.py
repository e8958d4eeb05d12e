"""Stores the signed membership documents in SQLite, as opaque bytes keyed by mesh and hash, and their journal.

The database is opened on first use, with a full integrity check. A damaged one is moved aside, because gossip can
deliver the documents again. This module never parses a document or limits its size, and every write is durable when its
method returns.
"""

import os
import sqlite3
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from smeg.documents.signing import document_hash
from smeg.edges.disk import state_files
from smeg.edges.disk.files import PRIVATE_FILE, append_suffix, is_mounted_read_only, store_errors, sync_folder
from smeg.edges.disk.journal_table import JournalTable
from smeg.edges.disk.loader import path_for_copy, unreadable
from smeg.edges.disk.schema import MIGRATIONS, copy, newer_database_error, upgrade
from smeg.errors import LocalError, Problem
from smeg.model.storage.damage import Damage
from smeg.model.storage.journal import JournalEntry, Past
from smeg.problems.daemon import DATABASE_DAMAGED, STORE_FAILED
from smeg.problems.kind import DEFAULT_REMEDY

DATABASE = state_files.DATABASE.name

_CORRUPT_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_FORMAT, sqlite3.SQLITE_MISMATCH)
_READ_ERROR_CODES = (sqlite3.SQLITE_IOERR_READ, sqlite3.SQLITE_IOERR_SHORT_READ, sqlite3.SQLITE_IOERR_CORRUPTFS)
_PRIMARY_CODE_MASK = 0xFF
_SQLITE_ERRORS = (sqlite3.Error, UnicodeDecodeError)
"""`sqlite3` cannot decode an error message that quotes a corrupt name from a damaged database."""
_WRITE_VERSION_OFFSET = 18
"""This header byte is 1 for a rollback journal, or 2 for WAL (https://www.sqlite.org/fileformat.html, section 1.3)."""
_CACHE_KIB = 256
"""The page cache, in KiB. It can be small, because everything is read only once, at the start."""
_INSERT = "INSERT OR IGNORE INTO documents (mesh, hash, bytes) VALUES (?, ?, ?)"


class DocumentTable:
    """One connection to the database at `path`, with an exclusive lock.

    Methods raise `LocalError`: `store-failed`, `database-newer`, and `database-damaged` if the database turns out to be
    damaged. It is then moved aside, nothing is saved, and the next call writes into a new one."""

    def __init__(self, path: Path, steps: Sequence[str] = MIGRATIONS) -> None:
        self._path = path
        self._migrations = steps
        self._connection: sqlite3.Connection | None = None
        self._problems: list[Problem] = []

    def open(self) -> bool:
        """Open or create the database, replacing a damaged one. Returns True only if the file was missing or empty,
        which the caller may have to report. Damage is reported by `take_problems`."""
        if self._connection is not None:
            return False
        try:
            return self._connect()
        except _SQLITE_ERRORS as error:
            self._quarantine_or_raise(error)
        with self._converted_errors():
            self._connect()
        return False

    def read_errors(self) -> Iterator[Damage]:
        """Before `open`: the files that cannot be read. SQLite itself would not say which, or why."""
        if self._connection is not None:
            return  # Closing the file would drop the locks of the connection.
        for file, suffix in ((state_files.DATABASE, ""), (state_files.DATABASE_LOG, "-wal")):
            path = append_suffix(self._path, suffix)
            try:
                with suppress(FileNotFoundError), open(path, "rb") as opened:
                    opened.read(1)
            except OSError as error:
                yield unreadable(path, file, error)

    def quarantine(self, reason: str) -> LocalError:
        """Move the database aside, and record and return `database-damaged`."""
        self.close()
        with store_errors(f"move the damaged {self._path} aside"):
            new_path = self._move_aside()
        message = f"the database {self._path} is damaged ({reason}); it was renamed to {new_path.name}"
        failure = DATABASE_DAMAGED.error(message)
        self._problems.append(failure.problem)
        return failure

    def read(self, mesh: str | None = None) -> dict[str, tuple[bytes, ...]]:
        """The documents of one mesh or of all, by mesh, in the order in which they were saved. Documents that no longer
        match their hash are dropped."""
        documents, corrupt_rows = self._scan(mesh)
        if corrupt_rows:
            message = f"{len(corrupt_rows)} documents in {self._path} were damaged and have been dropped"
            self._problems.append(DATABASE_DAMAGED.problem(message))
            # If this fails, the next read drops them again.
            with suppress(LocalError), self._transaction() as database:
                database.executemany("DELETE FROM documents WHERE rowid = ?", corrupt_rows)
        return documents

    def peek(self) -> tuple[dict[str, tuple[bytes, ...]], bool]:
        """Like `read`, and whether any document is damaged. Such documents stay, so that a daemon notices the loss."""
        documents, corrupt_rows = self._scan(None)
        return documents, bool(corrupt_rows)

    def _scan(self, mesh: str | None) -> tuple[dict[str, tuple[bytes, ...]], list[tuple[int]]]:
        connection = self._open_connection()
        by_mesh: defaultdict[str, list[bytes]] = defaultdict(list)
        corrupt_rows: list[tuple[int]] = []
        query = "SELECT rowid, mesh, hash, bytes FROM documents WHERE ?1 IS NULL OR mesh = ?1 ORDER BY rowid"
        try:
            with closing(connection.execute(query, (mesh,))) as rows:
                for row, row_mesh, digest, data in rows:
                    if isinstance(row_mesh, str) and isinstance(data, bytes) and document_hash(data) == digest:
                        by_mesh[row_mesh].append(data)
                    else:
                        corrupt_rows.append((row,))
        except _SQLITE_ERRORS as error:
            self._quarantine_or_raise(error)
            self.open()
            return {}, []
        return {row_mesh: tuple(documents) for row_mesh, documents in by_mesh.items()}, corrupt_rows

    def read_journal(self, mesh: str, time: int) -> Past:
        documents = {document_hash(raw): raw for raw in self.read(mesh).get(mesh, ())}
        connection = self._open_connection()
        with self._converted_errors():
            return JournalTable(connection, mesh).read(time, documents)

    def replace(
        self, mesh: str, obsolete: Iterable[bytes], documents: Iterable[bytes], journal: JournalEntry | None = None
    ) -> None:
        """Delete the documents of a mesh with these hashes (BLAKE2b-256) and add others, atomically."""
        rows = _rows(mesh, documents)
        with self._transaction() as database:
            fetch = partial(_fetch, database, mesh)
            dropped = {digest: raw for digest in obsolete if (raw := fetch(digest)) is not None}
            database.executemany(
                "DELETE FROM documents WHERE mesh = ? AND hash = ?", [(mesh, each) for each in dropped]
            )
            database.executemany(_INSERT, rows)
            if journal is not None:
                JournalTable(database, mesh).write(journal, dropped, fetch)

    def replace_all(self, mesh: str, documents: Iterable[bytes]) -> None:
        """Delete all documents of a mesh and its journal, and save these instead, atomically."""
        rows = _rows(mesh, documents)
        with self._transaction() as database:
            _delete_mesh(database, mesh)
            database.executemany(_INSERT, rows)

    def keep_only(self, meshes: set[str]) -> None:
        with self._transaction() as database:
            stored = {row[0] for row in database.execute("SELECT DISTINCT mesh FROM documents")}
            for mesh in stored - meshes:
                _delete_mesh(database, mesh)

    def copy(self, target: Path) -> None:
        """Copy the whole database, as it is at this moment, into another file."""
        connection = self._open_connection()
        with self._converted_errors():
            copy(connection, self._path, target)

    @property
    def has_found_damage(self) -> bool:
        """Whether damage was found since the last `take_problems`."""
        return bool(self._problems)

    def take_problems(self) -> tuple[Problem, ...]:
        problems = tuple(self._problems)
        self._problems.clear()
        return problems

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(sqlite3.Error):
                connection.close()

    def _open_connection(self) -> sqlite3.Connection:
        self.open()
        assert self._connection is not None
        return self._connection

    def _connect(self) -> bool:
        """Returns whether the database is new."""
        with store_errors(f"open {self._path}"):
            is_new = not self._path.exists() or self._path.stat().st_size == 0
            if is_new:
                # A log without its database is of no use, and must not be applied to another one.
                for suffix in ("-wal", "-shm"):
                    append_suffix(self._path, suffix).unlink(missing_ok=True)
                os.close(os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, PRIVATE_FILE))
                sync_folder(self._path.parent)
            with open(self._path, "rb") as file:
                header = file.read(_WRITE_VERSION_OFFSET + 1)
        if header[_WRITE_VERSION_OFFSET:] > b"\x02":
            # SQLite would open such a database and find it sound, but refuse every write.
            raise sqlite3.DatabaseError("its header is wrong")
        connection = sqlite3.connect(self._path, timeout=0.5, isolation_level=None, check_same_thread=False)
        try:
            version = self._configure(connection)
            self._check_and_upgrade(connection, version)
        except BaseException as error:
            connection.close()
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_ERROR:
                # SQLite reports an error in the SQL. If the same SQL works on a new database, this one is damaged.
                self._check_library()
                raise sqlite3.DatabaseError(str(error)) from error
            raise
        self._connection = connection
        return is_new

    def _check_library(self) -> None:
        try:
            with closing(sqlite3.connect(":memory:", isolation_level=None)) as empty:
                self._check_and_upgrade(empty, version=0)
        except sqlite3.Error as error:
            message = f"SQLite {sqlite3.sqlite_version} cannot set up a database: {error}"
            raise STORE_FAILED.error(message, "sqlite") from error

    def _configure(self, connection: sqlite3.Connection) -> int:
        """Returns the schema version. A database from a later release is refused before anything is written."""
        # Must precede the first access, so that SQLite creates no shared-memory file and keeps other processes out.
        connection.execute("PRAGMA locking_mode = EXCLUSIVE")
        version: int = connection.execute("PRAGMA user_version").fetchone()[0]
        if version > len(self._migrations):
            raise newer_database_error(self._path, version, len(self._migrations))
        if connection.execute("PRAGMA journal_mode = WAL").fetchone()[0] != "wal":
            raise STORE_FAILED.error(f"cannot create a write-ahead log next to {self._path}", "remote")
        connection.execute("PRAGMA synchronous = FULL")
        # SQLite silently skips a damaged log. So each commit is copied into the database before it returns.
        connection.execute("PRAGMA wal_autocheckpoint = 1")
        connection.execute(f"PRAGMA cache_size = -{_CACHE_KIB}")
        with suppress(sqlite3.OperationalError):
            # After an fsync error, some pages of the log may be in memory only. A checkpoint writes them anew.
            connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        return version

    def _check_and_upgrade(self, connection: sqlite3.Connection, version: int) -> None:
        # `quick_check` skips indexes, and a wrong index could make `_INSERT` ignore a new row.
        if connection.execute("PRAGMA integrity_check(1)").fetchone()[0] != "ok":
            raise sqlite3.DatabaseError("the integrity check failed")
        tables = connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
        if version < 0 or (version == 0 and tables):
            raise sqlite3.DatabaseError(f"no release has written version {version}")
        if version < len(self._migrations):
            upgrade(connection, self._path, version, self._migrations)
        columns = connection.execute("SELECT name FROM pragma_table_info('documents')").fetchall()
        if columns != [("mesh",), ("hash",), ("bytes",)]:
            raise sqlite3.DatabaseError("the tables are not those of smegmesh")

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """All statements inside are on disk afterwards, or none of them. Raises `LocalError`."""
        connection = self._open_connection()
        with self._converted_errors():
            try:
                connection.execute("BEGIN IMMEDIATE")
                yield connection
                connection.execute("COMMIT")
            except BaseException:
                with suppress(sqlite3.Error):
                    if connection.in_transaction:
                        connection.execute("ROLLBACK")
                if connection.in_transaction:
                    self.close()
                raise

    @contextmanager
    def _converted_errors(self) -> Iterator[None]:
        """Raise an SQLite error as `store-failed`, or as `database-damaged` after moving the database aside."""
        try:
            yield
        except _SQLITE_ERRORS as error:
            raise self._quarantine_or_raise(error) from error

    def _quarantine_or_raise(self, error: sqlite3.Error | UnicodeDecodeError) -> LocalError:
        """For damage, move the database aside, and record and return `database-damaged`. Raise any other error."""
        if isinstance(error, sqlite3.ProgrammingError | sqlite3.InterfaceError):
            raise error
        code: int | None = getattr(error, "sqlite_errorcode", None)
        # An error without a result code is a failed check of this module, or undecodable text. Both mean damage.
        if code is not None and not _means_damage(code):
            remedy = "full" if code & _PRIMARY_CODE_MASK == sqlite3.SQLITE_FULL else DEFAULT_REMEDY
            if is_mounted_read_only(self._path):
                remedy = "read_only"
            raise STORE_FAILED.error(f"cannot use the database {self._path}: {error}", remedy) from error
        return self.quarantine(str(error))

    def _move_aside(self) -> Path:
        new_path = path_for_copy(self._path, companion="-wal")
        # Move the database first. If only its log stays behind, that is removed when the new database is made.
        os.replace(self._path, new_path)
        with suppress(FileNotFoundError):
            os.replace(append_suffix(self._path, "-wal"), append_suffix(new_path, "-wal"))
        sync_folder(self._path.parent)
        return new_path


def _means_damage(extended_code: int) -> bool:
    return extended_code in _READ_ERROR_CODES or extended_code & _PRIMARY_CODE_MASK in _CORRUPT_CODES


def _fetch(database: sqlite3.Connection, mesh: str, digest: bytes) -> bytes | None:
    row = database.execute("SELECT bytes FROM documents WHERE mesh = ? AND hash = ?", (mesh, digest)).fetchone()
    return None if row is None else row[0]


def _delete_mesh(database: sqlite3.Connection, mesh: str) -> None:
    database.execute("DELETE FROM documents WHERE mesh = ?", (mesh,))
    JournalTable(database, mesh).clear()


def _rows(mesh: str, documents: Iterable[bytes]) -> list[tuple[str, bytes, bytes]]:
    return [(mesh, document_hash(document), document) for document in documents]
