"""Reading and verifying signed documents. Results are remembered by the hash of the exact bytes.

A verification takes 0.06 ms, and a look-up next to nothing. `chain` and `replica` keep the documents that count. The
verifier only remembers documents that may come again soon, so a daemon needs little room for it. In a simulation all
nodes share one verifier that holds everything. Forgetting a result only costs time.
"""

from __future__ import annotations

from collections import OrderedDict

from smeg.documents.annexes import Annex, read_annex
from smeg.documents.certificates import Certificate, read_certificate
from smeg.documents.records import Record, read_record
from smeg.documents.removes import AdminDocument, Leave, read_remove
from smeg.documents.signing import Document, Fields, Kind, document_hash, parse
from smeg.errors import RemoteError

Statement = Certificate | Record | Leave | AdminDocument | Annex
"""The contents of a document, in the class for its kind."""


class Verifier:
    """Remembers at most `bound` documents, which take at most `bound_bytes`, and at most `bound` verified
    signatures."""

    __slots__ = ("_bound", "_bound_bytes", "_bytes", "_read", "_signed", "verified")

    def __init__(self, bound: int = 512, bound_bytes: int = 2**20) -> None:
        self._bound = bound
        self._bound_bytes = bound_bytes
        self._bytes = 0
        self._read: OrderedDict[bytes, Statement] = OrderedDict()
        self._signed: OrderedDict[tuple[bytes, bytes], bool] = OrderedDict()
        self.verified = 0
        """The number of signatures that were really checked, and not looked up."""

    def read(self, raw: bytes) -> Statement:
        """Parse a document without checking its signature. Raises `RemoteError`."""
        key = document_hash(raw)
        found = self._read.get(key)
        if found is None:
            found = self._read[key] = _parse_statement(*parse(raw))
            self._bytes += _size_of(found)
            # The bytes are limited, too. Nothing is verified yet, and anybody may have sent these documents.
            while self._bytes > self._bound_bytes or len(self._read) > self._bound:
                _, oldest = self._read.popitem(last=False)
                self._bytes -= _size_of(oldest)
        return found

    def signed(self, statement: Statement, key: bytes) -> bool:
        """Whether `key` signed this statement."""
        digest = statement.hash if isinstance(statement, Record | Annex) else statement.document.hash
        known = self._signed.get((digest, key))
        if known is None:
            self.verified += 1
            known = self._signed[digest, key] = statement.document.signed_by(key)
            if len(self._signed) > self._bound:
                self._signed.popitem(last=False)
        return known


def _parse_statement(document: Document, fields: Fields) -> Statement:
    match document.kind:
        case Kind.RECORD:
            return read_record(document, fields)
        case Kind.REMOVE:
            return read_remove(document, fields)
        case Kind.ANNEX:
            return read_annex(document, fields)
        case _:
            return read_certificate(document, fields)


def _size_of(statement: Statement) -> int:
    """bytes that the document of a statement takes here."""
    match statement:
        case Record():
            return len(statement.held)
        case Annex():
            return len(statement.raw) + len(statement.body)
        case _:
            return len(statement.document.raw)


def check_mesh(statement: Statement, mesh: str) -> None:
    """Raise `RemoteError` (`wrong-mesh`) if a document belongs to another mesh."""
    named = statement.mesh if isinstance(statement, Record | Annex) else statement.document.mesh
    if named != mesh:
        raise RemoteError("wrong-mesh", f"the document belongs to mesh {named[:12]}, not {mesh[:12]}")
