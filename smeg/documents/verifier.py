"""Parses documents and verifies their signatures, with bounded FIFO caches keyed by the document hash.

In a daemon the cache is small, and serves documents that arrive from several neighbours. In a simulation all nodes
share one large cache, so each document is parsed and verified once.
"""

from collections import OrderedDict
from collections.abc import Iterable, Iterator
from contextlib import suppress

from smeg.documents.annexes import Annex, read_annex
from smeg.documents.certificates import Certificate, read_certificate
from smeg.documents.records import Record, read_record
from smeg.documents.removes import AdminDocument, Leave, read_remove
from smeg.documents.signing import Document, Fields, Kind, document_hash, parse
from smeg.errors import RemoteError

Statement = Certificate | Record | Leave | AdminDocument | Annex
"""A parsed document of any kind."""


class Verifier:
    """Caches at most `bound` documents of `bound_bytes` in all, and the results for at most `bound` signatures."""

    def __init__(self, bound: int = 512, bound_bytes: int = 2**20) -> None:
        self._max_entries = bound
        self._max_bytes = bound_bytes
        self._cached_bytes = 0
        self._parsed: OrderedDict[bytes, Statement] = OrderedDict()
        self._signatures: OrderedDict[tuple[bytes, bytes], bool] = OrderedDict()
        self.uncached_signature_checks = 0

    def read(self, raw: bytes) -> Statement:
        """Parse a document without checking its signature. Raises `RemoteError`."""
        digest = document_hash(raw)
        statement = self._parsed.get(digest)
        if statement is None:
            statement = _parse_statement(*parse(raw))
            self._parsed[digest] = statement
            self._cached_bytes += _size_of(statement)
            # Bound the bytes too, because these documents are unverified and may come from anybody.
            while self._cached_bytes > self._max_bytes or len(self._parsed) > self._max_entries:
                _, oldest = self._parsed.popitem(last=False)
                self._cached_bytes -= _size_of(oldest)
        return statement

    def read_all(self, documents: Iterable[bytes]) -> Iterator[Statement]:
        """Parse stored documents. One that this release cannot read is left out, as the document store does."""
        for raw in documents:
            with suppress(RemoteError):
                yield self.read(raw)

    def is_signed_by(self, statement: Statement, key: bytes) -> bool:
        document = statement.document
        is_valid = self._signatures.get((document.hash, key))
        if is_valid is None:
            self.uncached_signature_checks += 1
            is_valid = document.signed_by(key)
            self._signatures[document.hash, key] = is_valid
            if len(self._signatures) > self._max_entries:
                self._signatures.popitem(last=False)
        return is_valid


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
    """The bytes that a statement holds. An annex holds its body a second time, decoded."""
    return len(statement.document.raw) + (len(statement.body) if isinstance(statement, Annex) else 0)


def check_mesh(statement: Statement, mesh: str) -> None:
    if statement.document.mesh != mesh:
        raise RemoteError("wrong-mesh", f"the document belongs to mesh {statement.document.mesh[:12]}, not {mesh[:12]}")
