"""All checks that a raw document passes before it counts in the replica, in one place and order.

The checks are: size and form, mesh, signature, certificate chain, then the order of the CRDT. A document that fails is
counted by its error code and goes no further. The rest of the same message still counts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TypeVar

from immutables import Map

from smeg.allowance import Allowances
from smeg.documents.admin_documents import is_valid_admin_change
from smeg.documents.annexes import Annex
from smeg.documents.certificates import (
    AdminCertificate,
    Certificate,
    Countersignature,
    InviteCertificate,
    NodeCertificate,
)
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import AdminChange, AdminDocument, Leave, Remove, recognise_history_list
from smeg.documents.signing import MAX_DOCUMENT
from smeg.documents.verifier import Verifier, check_mesh
from smeg.errors import Problem, RemoteError
from smeg.membership.admins import Admins
from smeg.membership.chain import Chain, MissingDocuments
from smeg.membership.replica import Outcome, Replica

RECORDS_RATE = 2.0
RECORDS_BURST = 10.0
"""The number of records of one author that are accepted: per second, and at once after a rest."""
ANNEXES_RATE = 64.0
ANNEXES_BURST = 1024.0
"""The same for annexes. A node that lacks all annexes of one author may get them all at once."""
ANNEX_BYTES_RATE = 32 * 1024.0
ANNEX_BYTES_BURST = ANNEXES_BURST * MAX_DOCUMENT
"""The same for the bytes of annexes. A connection carries eight times as much, and each node passes all of it on to
several others."""
LATER = frozenset({"missing-documents", "no-credential", "unknown-node"})
"""The error codes of documents that may be accepted once other documents are known."""
MAX_AUTHORS = 1024
"""authors whose recent rates are remembered."""
DOUBLE_COUNTER = "double-counter"
"""The code of the alarm for a node that used one counter for two documents."""
S = TypeVar("S", bound=Record | Remove | Annex)


@dataclass(slots=True)
class IntakeResult:
    """The results of taking in the documents of one message."""

    changed: dict[NodeKey, list[Record | Remove]] = field(default_factory=dict)
    """Records and removes that count now, by node."""
    annexes: list[Annex] = field(default_factory=list)
    """Annexes that count now."""
    first_seen: set[NodeKey] = field(default_factory=set)
    """Nodes whose certificates the other members may not have yet."""
    obsolete: list[bytes] = field(default_factory=list)
    """Hashes of documents that no longer count."""
    certificates: list[bytes] = field(default_factory=list)
    """Raw certificates that are newly stored, ancestors before descendants. If an admission has stored some, they are
    reported with the next message."""
    incomplete: set[NodeKey] = field(default_factory=set)
    """Nodes whose certificates are missing. The sender is asked for them."""
    waiting: list[bytes] = field(default_factory=list)
    """Raw documents that may count once other documents are known."""
    alarms: list[Problem] = field(default_factory=list)


class Intake:
    def __init__(self, mesh: str, replica: Replica, chain: Chain, verifier: Verifier) -> None:
        self._mesh = mesh
        self._replica = replica
        self._chain = chain
        self._verifier = verifier
        self._admins = Admins(replica, chain)
        self.refused: Counter[str] = Counter()
        """How many documents were refused, by error code."""
        self._alarmed: Map[NodeKey, int] = Map()
        """By node, the highest counter that was reported as used twice. Repetitions are not reported."""
        self._record_rates = Allowances(RECORDS_RATE, RECORDS_BURST, None, MAX_AUTHORS)
        """Rates by author. An honest author writes at most one record a second."""
        self._annex_rates = Allowances(ANNEXES_RATE, ANNEXES_BURST, None, MAX_AUTHORS)
        self._annex_bytes = Allowances(ANNEX_BYTES_RATE, ANNEX_BYTES_BURST, None, MAX_AUTHORS)
        self._now: float | None = None
        """The time of the current `take`. None for documents from the disk or from this node, which have no rates."""

    def fork(self, replica: Replica, chain: Chain) -> Intake:
        """Make an intake for forks of its replica and chain. It begins with no refused documents and no rates of
        authors."""
        made = Intake(self._mesh, replica, chain, self._verifier)
        made._alarmed = self._alarmed
        return made

    def take(self, documents: Iterable[bytes], now: float | None = None) -> IntakeResult:
        """Take in all documents that pass the checks. With `now`, in monotonic seconds, the rate of each author is
        limited.

        Documents that came too fast are left to a later repair. So replicas become equal once the author has calmed
        down.
        """
        self._now = now
        taken = IntakeResult()
        attached: dict[bytes, Certificate] = {}
        records: list[Record] = []
        removes: list[Leave | AdminDocument] = []
        annexes: list[Annex] = []
        for raw in documents:
            try:
                statement = self._verifier.read(raw)
                check_mesh(statement, self._mesh)
            except RemoteError as error:
                self.refused[error.problem.code] += 1
                continue
            match statement:
                case Record():
                    records.append(statement)
                case Leave() | AdminDocument():
                    removes.append(statement)
                case Annex():
                    annexes.append(statement)
                case _:
                    attached[statement.document.hash] = statement
        self._take_credentials(attached, taken)
        # The newest record comes first. The older ones are then neither verified nor passed on.
        for record in sorted(records, key=lambda record: record.counter, reverse=True):
            self._try_take(self._take_record, record, attached, taken)
        # Removes come after the records, because a leave counts only for a known node.
        for remove in removes:
            self._try_take(self._take_remove, remove, attached, taken)
        for annex in sorted(annexes, key=lambda annex: annex.counter, reverse=True):
            self._try_take(self._take_annex, annex, attached, taken)
        self._drop_displaced(taken)
        # Annexes are passed on in the order in which they were written.
        taken.annexes.reverse()
        taken.certificates = self._chain.drain()
        dropped = self._replica.drain()
        if dropped:
            taken.obsolete += dropped
            # Some annexes may have been dropped again within the same message.
            taken.annexes = [annex for annex in taken.annexes if self._replica.holds(annex)]
        return taken

    def _take_credentials(self, attached: Mapping[bytes, Certificate], taken: IntakeResult) -> None:
        # A countersignature brings its node certificate with it. Alone, the node certificate would be verified and then
        # forgotten.
        later = [key for key, certificate in attached.items() if isinstance(certificate, NodeCertificate)]
        for key, certificate in attached.items():
            if isinstance(certificate, Countersignature):
                self._try_establish(self._chain.establish, key, attached, taken)
            elif isinstance(certificate, AdminCertificate):
                self._try_establish(self._chain.establish_issuer, key, attached, taken)
        for key in later:
            if key not in self._chain:
                self._try_establish(self._chain.establish, key, attached, taken)
        if self._now is None:
            # These are invites that this node has made. Invites of others arrive with the nodes that used them.
            for key, certificate in attached.items():
                if isinstance(certificate, InviteCertificate) and key not in self._chain:
                    self._try_establish(self._chain.establish_invite, key, attached, taken)

    def _drop_displaced(self, taken: IntakeResult) -> None:
        """Forget the nodes whose credentials had to make room for others of the same invite."""
        displaced, self._chain.displaced = self._chain.displaced, []
        for certified in displaced:
            taken.obsolete += [certified.credential, certified.certificate]
            record = self._replica.records.get(certified.node)
            if record is not None and record.credential == certified.credential:
                taken.obsolete += self._replica.drop(record)
                taken.changed[certified.node] = []
                taken.first_seen.discard(certified.node)

    def _try_establish(
        self,
        establish: Callable[[bytes, Mapping[bytes, Certificate]], object],
        key: bytes,
        attached: Mapping[bytes, Certificate],
        taken: IntakeResult,
    ) -> None:
        try:
            establish(key, attached)
        except RemoteError as error:
            if error.problem.code in LATER:
                taken.waiting.append(attached[key].document.raw)
            else:
                self.refused[error.problem.code] += 1

    def _try_take(
        self,
        take: Callable[[S, Mapping[bytes, Certificate], IntakeResult], None],
        statement: S,
        attached: Mapping[bytes, Certificate],
        taken: IntakeResult,
    ) -> None:
        try:
            take(statement, attached, taken)
        except RemoteError as error:
            if error.problem.code in LATER:
                taken.waiting.append(statement.raw)
            if isinstance(error, MissingDocuments):
                taken.incomplete.add(statement.node)
            else:
                self.refused[error.problem.code] += 1

    def _take_record(self, record: Record, attached: Mapping[bytes, Certificate], taken: IntakeResult) -> None:
        known = self._replica.records.get(record.node)
        if known is not None and (known.hash == record.hash or record.counter < known.counter):
            return
        if known is not None and self._now is not None and not self._record_rates.holds(record.node, self._now):
            raise RemoteError("author-rate", "this author writes too many records")
        if not self._verifier.signed(record, record.node):
            raise RemoteError("bad-signature", "the record is not signed by its node")
        certified = self._chain.establish(record.credential, attached)
        if certified.node != record.node:
            raise RemoteError("wrong-credential", "the record uses the credential of another node")
        outcome = self._replica.add(record)
        if known is not None and self._now is not None:
            # The author's allowance is charged only after all checks. Otherwise others could use it up with forged
            # records.
            self._record_rates.take(record.node, self._now)
        message = f"{record.name} published two records with counter {record.counter}"
        self._check_counter(outcome, record, message, taken)
        if outcome in (Outcome.NEWER, Outcome.CONFLICT_TAKEN):
            self._record_change(taken, record, known)
            if known is None or known.credential != record.credential:
                taken.first_seen.add(record.node)
            before = self._chain.certified(known.credential) if known is not None else None
            if (
                before is not None
                and before.credential != certified.credential
                and before.joined_with == certified.joined_with
            ):
                # The certificate was renewed. If the node has come in by another invite, its first credential is kept,
                # because it counts as a use of the first invite.
                taken.obsolete += self._chain.forget(before.credential, self._in_use)

    def _in_use(self, certified: CertifiedNode) -> bool:
        """Whether the node's record names this credential, or will: a node that was just let in has no record yet."""
        record = self._replica.records.get(certified.node)
        return record is None or record.credential == certified.credential

    def _check_counter(self, outcome: Outcome, statement: Record | Annex, message: str, taken: IntakeResult) -> None:
        """Raise an alarm if a node used one counter for two documents."""
        conflict = outcome in (Outcome.CONFLICT_TAKEN, Outcome.CONFLICT_REFUSED)
        if conflict and self._alarmed.get(statement.node, 0) < statement.counter:
            self._alarmed = self._alarmed.set(statement.node, statement.counter)
            hint = "two daemons may be running with the same state; stop one, and evict the node if this continues"
            taken.alarms.append(Problem(DOUBLE_COUNTER, message, hint))

    def _take_annex(self, annex: Annex, attached: Mapping[bytes, Certificate], taken: IntakeResult) -> None:
        record = self._replica.records.get(annex.node)
        if record is None:
            raise RemoteError("unknown-node", "the annex is from an unknown node")
        if self._replica.judge(annex) in (Outcome.KNOWN, Outcome.OLDER):
            return
        rates = ((self._annex_rates, 1), (self._annex_bytes, len(annex.raw)))
        if self._now is not None and not all(rate.holds(annex.node, self._now, amount) for rate, amount in rates):
            raise RemoteError("author-rate", "this author writes too many annexes")
        if not self._verifier.signed(annex, annex.node):
            raise RemoteError("bad-signature", "the annex is not signed by its node")
        if self._replica.has_ended(self._chain.establish(record.credential, attached)):
            raise RemoteError("removed", "the annex is from a node that is no longer a member")
        outcome = self._replica.attach(annex)
        if self._now is not None:
            for rate, amount in rates:
                rate.take(annex.node, self._now, amount)
        message = f"{record.name} published two annexes {annex.label} with counter {annex.counter}"
        self._check_counter(outcome, annex, message, taken)
        if outcome in (Outcome.NEWER, Outcome.CONFLICT_TAKEN):
            taken.annexes.append(annex)

    def _take_remove(
        self, remove: Leave | AdminDocument, attached: Mapping[bytes, Certificate], taken: IntakeResult
    ) -> None:
        known = self._replica.known_remove(remove)
        if known is not None and known.hash == remove.hash:
            return
        signer = self._signer(remove, attached)
        if not self._verifier.signed(remove, signer):
            raise RemoteError("bad-signature", "the removal is not signed by its author")
        if isinstance(remove, AdminDocument):
            remove = recognise_history_list(remove, signer)
        if isinstance(remove, AdminDocument) and not self._is_in_force(remove):
            # Only documents from disk, or from this node itself, get here.
            self._replica.spare(remove)
        elif self._replica.remove(remove) is Outcome.NEWER:
            self._record_change(taken, remove, known)
            if isinstance(remove, AdminChange):
                # Documents of the removed admin may be void now. Those that they had replaced then count again.
                for key in self._replica.reselect(self._is_in_force):
                    taken.changed.setdefault(key, [])
            self._drop_annexes_if_ended(remove.subject if isinstance(remove, AdminDocument) else remove.node)

    def _drop_annexes_if_ended(self, node: NodeKey) -> None:
        record = self._replica.records.get(node)
        certified = self._chain.certified(record.credential) if record is not None else None
        if certified is not None and self._replica.has_ended(certified):
            self._replica.forget(node)

    def _signer(self, remove: Leave | AdminDocument, attached: Mapping[bytes, Certificate]) -> bytes:
        """The key that must have signed a remove. Raises `RemoteError` if nobody may sign it."""
        if isinstance(remove, Leave):
            if remove.node not in self._replica.records:
                raise RemoteError("unknown-node", "an unknown node leaves")
            return remove.node
        admin = self._chain.establish_issuer(remove.by, attached)
        if isinstance(remove, AdminChange):
            self._check_admin_change(remove, admin)
        elif remove.node != remove.expected_key(admin.key):
            raise RemoteError("malformed", "the removal is stored under the wrong key")
        elif self._now is not None and not self._is_in_force(remove):
            raise RemoteError("admin-removed", "the document is by a node that is no longer an admin")
        return admin.key

    def _is_in_force(self, document: AdminDocument) -> bool:
        return isinstance(document, AdminChange) or self._admins.is_in_force(document.by, document.hash)

    def _check_admin_change(self, change: AdminChange, by: AdminCertificate) -> None:
        """Check that an admin change is about an admin, and store that admin's certificate."""
        about = self._verifier.read(change.admin)
        if not isinstance(about, AdminCertificate) or not is_valid_admin_change(change, about, by):
            raise RemoteError("malformed", "the admin change is about nobody, or stored under the wrong key")
        self._chain.establish_issuer(about.document.hash, {about.document.hash: about})

    def _record_change(self, taken: IntakeResult, statement: Record | Remove, replaced: Record | Remove | None) -> None:
        taken.changed.setdefault(statement.node, []).append(statement)
        if replaced is not None and self._replica.spares.get(statement.node) is not replaced:
            taken.obsolete.append(replaced.hash)
