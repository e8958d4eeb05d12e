"""Migrates the SQLite schema, by `PRAGMA user_version`. A database from a newer release is refused."""

import os
import re
import shlex
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from smeg.edges.disk.files import PRIVATE_FILE, append_suffix, store_errors, sync_folder, temporary_for
from smeg.errors import LocalError

MIGRATIONS: Sequence[str] = (
    "CREATE TABLE documents (mesh TEXT NOT NULL, hash BLOB NOT NULL, bytes BLOB NOT NULL, PRIMARY KEY (mesh, hash))",
)
"""SQL that turns each version into the next, beginning with an empty database. Released migrations never change."""

_COPY_SUFFIX = re.compile(r"\.version-(\d+)")


def upgrade(connection: sqlite3.Connection, path: Path, version: int, steps: Sequence[str]) -> None:
    """Upgrade the database at `path` from `version` to the latest one, atomically. A copy of the old one is kept.

    Raises `sqlite3.Error`, and `LocalError` (`store-failed`) if there is no room for the copy."""
    if version > 0:
        copy(connection, path, append_suffix(path, f".version-{version}"))
    script = "; ".join(steps[version:])
    connection.executescript(f"BEGIN IMMEDIATE; {script}; PRAGMA user_version = {len(steps)}; COMMIT")


def copy(connection: sqlite3.Connection, path: Path, target: Path) -> None:
    """Copy the contents of the database at `path` into another file. Raises the same errors as `upgrade`."""
    temporary = temporary_for(target)
    with store_errors(f"copy {path} to {target}"):
        try:
            os.close(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, PRIVATE_FILE))
            # Use the same connection. Opening and closing the file once more would drop its locks.
            with closing(sqlite3.connect(temporary, isolation_level=None)) as new:
                connection.backup(new)  # `VACUUM INTO` would need SQLite 3.27.
                # Make it one file without the pages of deleted documents.
                new.executescript("PRAGMA journal_mode = OFF; PRAGMA temp_store = MEMORY; VACUUM")
            with open(temporary, "rb") as file:
                os.fsync(file.fileno())
            os.replace(temporary, target)
            sync_folder(target.parent)
        finally:
            temporary.unlink(missing_ok=True)


def newer_database_error(path: Path, version: int, supported: int) -> LocalError:
    """The error for a database from a newer release. The hint offers a rollback if a pre-upgrade copy exists."""
    message = f"the database {path} is from a newer smegmesh (version {version}; this program reads {supported})"
    hint = "install the newer version again"
    readable_versions = []
    for name in os.listdir(path.parent):
        match = _COPY_SUFFIX.fullmatch(name.removeprefix(path.name))
        if match is not None and int(match[1]) <= supported:
            readable_versions.append(int(match[1]))

    if readable_versions:
        old = shlex.quote(str(append_suffix(path, f".version-{max(readable_versions)}")))
        new = shlex.quote(str(path))
        wal = shlex.quote(str(append_suffix(path, "-wal")))
        hint += f"; or roll back to the copy from before the upgrade: `rm -f {wal} && mv {old} {new}`"
    return LocalError("database-newer", message, hint)
