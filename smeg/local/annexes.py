"""This node's own annexes in one mesh: what they should contain, which of them have to be written again, and when.

They share the counter of the node's record. A withdrawn annex is kept as an empty one. When there are too many of
these, the record's floor is raised above all annexes, and those that still have contents are written again above it.

Publications are a short time apart. After a start the node waits longer: it does not know at once everything that it
can advertise, and would withdraw the rest. Nothing is written before the first `AdvertisementsChanged`. This file
neither sends nor saves.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.documents.annexes import MAX_ANNEXES, Annex, read_annex, seal_annex
from smeg.documents.keys import NodeKey, Secret
from smeg.documents.records import MAX_COUNTER
from smeg.errors import LocalError, Problem
from smeg.local.record import OwnRecordWriter
from smeg.model import ipv4, shares
from smeg.model.device_evictions import LABEL as EVICTED
from smeg.routing.advertisement_budget import choose
from smeg.routing.advertisement_labels import bodies as bodies_of_advertisements
from smeg.routing.received_advertisements import AFTER_START

APART = 0.1
"""seconds between two publications."""
AFTER_CONFLICT = 1.0
"""seconds to wait after other members turned out to know newer annexes of this node. There may be a second daemon with
a copy of the state, and the two must not race each other."""
TOO_MANY = "too-many-offers"
MAX_WITHDRAWN = 64
"""The most withdrawn labels that are kept. If there are more, the floor is raised above them."""
MOST = MAX_ANNEXES - MAX_WITHDRAWN
"""The most labels with contents. Together with the withdrawn ones, they are no more than other nodes keep."""


class OwnAnnexes:
    """`identity` is the secret key of `node`, which is this node."""

    def __init__(self, mesh: str, node: NodeKey, identity: Secret) -> None:
        self._mesh = mesh
        self._node = node
        self._identity = identity
        self._writer: AnnexWriter | None = None
        self._bodies: dict[str, bytes] = {}
        """By label, the bodies that were `set`."""
        self._advertised: m.AdvertisementsChanged | None = None
        self._replicated: Mapping[str, Annex] = {}
        """This node's annexes in the replica, which the other members know, too."""
        self._dirty = False
        """Whether anything has changed since the last `revise`."""
        self._publish_at = 0.0
        self._left_out = 0
        """How many advertisements there was no room for."""
        self._left_out_reported = False

    def begin(self, record: OwnRecordWriter, on_disk: Iterable[Annex], now: float) -> None:
        """Start publishing after this node was admitted."""
        self._writer = AnnexWriter(self._mesh, self._identity, record, on_disk)
        self._writer.merge_known(self._replicated.values())
        self._keep_evictions(self._writer)
        self._publish_at = now if self._writer.empty else now + AFTER_START

    def update(self, message: m.AdvertisementsChanged | m.AnnexesChanged, now: float) -> bool:
        """Return whether other members know newer annexes of this node than it does itself."""
        if isinstance(message, m.AdvertisementsChanged):
            self._advertised, self._dirty = message, True
            return False
        before, self._replicated = self._replicated, message.annexes.get(self._node, {})
        if (
            self._replicated is before
            or self._writer is None
            or not self._writer.merge_known(self._replicated.values())
        ):
            return False
        self._dirty = True
        self._publish_at = max(self._publish_at, now + AFTER_CONFLICT)
        self._keep_evictions(self._writer)
        return True

    def _keep_evictions(self, writer: AnnexWriter) -> None:
        """The static clients that this node has evicted are stored nowhere but in their annex."""
        self._bodies[EVICTED] = self.body(EVICTED) or writer.body(EVICTED)

    def body(self, label: str) -> bytes:
        return self._bodies.get(label, b"")

    def set(self, label: str, body: bytes) -> None:
        """Publish this body under a label. An empty one withdraws the annex."""
        self._dirty |= body != self.body(label)
        self._bodies[label] = body

    def fits(self, label: str, body: bytes) -> bool:
        """Whether a body is small enough to be published."""
        try:
            seal_annex(self._mesh, self._node, label, MAX_COUNTER, body, self._identity)
        except LocalError:
            return False
        return True

    def due(self) -> float | None:
        """When to call `revise`. None if nothing has changed."""
        return self._publish_at if self._dirty and self._advertised is not None and self._writer is not None else None

    def revise(self, now: float) -> tuple[bytes, ...]:
        """The annexes to publish now. Empty before `due`."""
        at, advertised = self.due(), self._advertised
        if at is None or now < at:
            return ()
        assert self._writer is not None and advertised is not None
        self._dirty = False
        bodies = {label: body for label, body in self._bodies.items() if body}
        if advertised.number:
            bodies[ipv4.LABEL] = ipv4.body(advertised.number)
        if advertised.shares or advertised.ipv4_for_all:
            bodies[shares.LABEL] = shares.body(advertised.shares)
        chosen = choose(self._mesh, advertised.advertisements, advertised.foreign_proofs, MOST - len(bodies))
        self._left_out = chosen.left_out
        bodies |= bodies_of_advertisements(self._mesh, chosen.advertisements, chosen.foreign_proofs, self._identity)
        documents = self._writer.set_wanted(bodies)
        if documents:
            self._publish_at = now + APART
        return documents

    def alarms(self) -> list[Message]:
        """Report advertisements and annexes that could not be published, each once."""
        if self._writer is None:
            return []
        problems, self._writer.problems = self._writer.problems, []
        was_reported, self._left_out_reported = self._left_out_reported, self._left_out > 0
        if self._left_out and not was_reported:
            message = f"this node has too many routes to advertise into the mesh: {self._left_out} are left out"
            problems.append(Problem(TOO_MANY, message, "choose which to leave out with importRoutes or exportRoutes"))
        out: list[Message] = [m.Alarm(self._mesh, problem) for problem in problems]
        return [*out, m.AlarmOver(self._mesh, TOO_MANY)] if was_reported and not self._left_out else out


class AnnexWriter:
    """Signs the annexes that differ. `record` provides the counter and the floor. `known` are the annexes on disk."""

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
