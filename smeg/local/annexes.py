"""This node's own annexes in one mesh: which of them have to be written again when their contents change.

They share the counter of the node's record. A withdrawn annex is kept as an empty one. When there are too many of
these, the record's floor is raised above all annexes, and those that still have contents are written again above it.
This file neither sends nor saves.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.documents.annexes import MAX_ANNEXES, Annex, read_annex, seal_annex
from smeg.documents.keys import Secret
from smeg.documents.records import MAX_COUNTER
from smeg.errors import LocalError, Problem
from smeg.local.record import OwnRecordWriter

MAX_WITHDRAWN = 64
"""The most withdrawn labels that are kept. If there are more, the floor is raised above them."""
MOST = MAX_ANNEXES - MAX_WITHDRAWN
"""The most labels with contents. Together with the withdrawn ones, they are no more than other nodes keep."""


class OwnAnnexes:
    """`record` provides the counter and the floor. `known` are the annexes on disk."""

    def __init__(self, mesh: str, identity: Secret, record: OwnRecordWriter, known: Iterable[Annex] = ()) -> None:
        self._mesh = mesh
        self._identity = identity
        self._record = record
        self._newest: dict[str, Annex] = {}
        """The newest annex with each label, on disk or about to be saved. Withdrawn ones are included."""
        self._refused: set[str] = set()
        self.problems: list[Problem] = []
        """Annexes that could not be written, since the caller last took this list."""
        for annex in known:
            self._merge_one(annex)

    @property
    def empty(self) -> bool:
        """Whether no annex with contents is known here."""
        return not any(annex.body for annex in self._newest.values())

    def body(self, label: str) -> bytes:
        """The body of the annex with this label. Empty if there is none."""
        annex = self._newest.get(label)
        return annex.body if annex is not None else b""

    def merge_known(self, annexes: Iterable[Annex]) -> bool:
        """Take in the annexes that other members know. Return whether any of them is newer than what is known here."""
        # The list makes sure that all annexes are taken in: `any` would stop at the first newer one.
        return any([self._merge_one(annex) for annex in annexes])

    def _merge_one(self, annex: Annex) -> bool:
        known = self._newest.get(annex.label)
        if annex.counter < self._record.floor or (known is not None and annex.order <= known.order):
            return False
        self._newest[annex.label] = annex
        self._record.raise_counter(annex.counter)
        return True

    def set_wanted(self, bodies: Mapping[str, bytes]) -> tuple[bytes, ...]:
        """The annexes to publish, in this order, so that exactly `bodies` are in effect. Empty if they are already.
        `bodies` has at most `MOST` labels."""
        assert len(bodies) <= MOST, "what there is room for was chosen before"
        wanted = self._writable(bodies)
        withdrawn = {label for label, annex in self._newest.items() if label not in wanted and not annex.body}
        gone = [label for label, annex in self._newest.items() if label not in wanted and annex.body]
        documents = [self._write(label, b"") for label in sorted(gone)]
        rewrite_all = len(withdrawn) + len(gone) > MAX_WITHDRAWN
        if rewrite_all:
            # Other nodes drop annexes below the floor when they get the record that raises it. That record is published
            # after the annexes that are written here.
            self._record.raise_floor(self._record.counter + 1)
            for label in (*withdrawn, *gone):
                del self._newest[label]
        for label, body in wanted.items():
            known = self._newest.get(label)
            if rewrite_all or known is None or known.body != body:
                documents.append(self._write(label, body))
        return tuple(documents)

    def _write(self, label: str, body: bytes) -> bytes:
        node, counter = self._record.certified.node, self._record.next_counter()
        document = seal_annex(self._mesh, node, label, counter, body, self._identity)
        self._newest[label] = read_annex(document)
        return document.raw

    def _writable(self, bodies: Mapping[str, bytes]) -> dict[str, bytes]:
        """The bodies that can be written as annexes. Each of the others is reported as a problem once."""
        wanted: dict[str, bytes] = {}
        refused: set[str] = set()
        for label, body in bodies.items():
            try:
                self._check(label, body)
            except LocalError as error:
                refused.add(label)
                if label not in self._refused:
                    self.problems.append(error.problem)
            else:
                wanted[label] = body
        self._refused = refused
        return wanted

    def _check(self, label: str, body: bytes) -> None:
        """Raise `LocalError` if this body cannot be written as an annex."""
        known = self._newest.get(label)
        if known is None or known.body != body:
            seal_annex(self._mesh, self._record.certified.node, label, MAX_COUNTER, body, self._identity)
