"""The content of a database that tests of its schema write and compare."""

import sqlite3
from contextlib import closing
from pathlib import Path

from smeg.edges.disk.schema import MIGRATIONS

LATER = (
    *MIGRATIONS,
    "ALTER TABLE documents RENAME TO old; CREATE TABLE documents (mesh TEXT, hash BLOB, bytes BLOB);"
    " INSERT INTO documents SELECT mesh, hash, bytes FROM old ORDER BY rowid; DROP TABLE old;"
    " CREATE UNIQUE INDEX by_hash ON documents (mesh, hash)",
    "CREATE TABLE notes (text TEXT)",
)
"""Upgrade steps that two later releases might have."""
DOCUMENTS = tuple(b"%d" % number * 1000 for number in range(50))


def content(path: Path) -> tuple[int, tuple[bytes, ...]]:
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT bytes FROM documents ORDER BY rowid").fetchall()
        return database.execute("PRAGMA user_version").fetchone()[0], tuple(row[0] for row in rows)
