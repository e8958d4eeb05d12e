"""The verified certificates of one mesh: how they are kept and looked up.

There are many node certificates and countersignatures. The store keeps ready what they prove, and packs their bytes.
All maps are persistent: a fork shares them until one side changes. Nothing is verified here: `chain` decides what is
stored.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from typing import Self

from immutables import Map

from smeg.documents.certificates import (
    AdminCertificate,
    Certificate,
    Countersignature,
    InviteCertificate,
    NodeCertificate,
)
from smeg.documents.keys import NodeKey
from smeg.documents.packing import pack, unpack
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import AdminDocument, Remove
from smeg.documents.verifier import Verifier

UNENDED = 12 * 3600
"""seconds after its deadline at which an unused invite is forgotten if no admin has ended it."""


class CertificateStore:
    def __init__(self, mesh: str, verifier: Verifier) -> None:
        self.mesh = mesh
        self._verifier = verifier
        self._issuers: Map[bytes, AdminCertificate | InviteCertificate] = Map()
        self._certified_nodes: Map[bytes, CertifiedNode] = Map()
        """By the hash of the credential."""
        self._credentials: Map[bytes, bytes] = Map()
        """Hash of a countersigned node certificate → hash of its countersignature, the lowest if there are several."""
        self._undrained: dict[bytes, bytes] = {}
        """The raw documents that were stored since the last `drain`, by hash."""

    def fork(self) -> Self:
        """Make another store with the same content, which changes on its own."""
        made = type(self)(self.mesh, self._verifier)
        made._issuers, made._certified_nodes = self._issuers, self._certified_nodes
        made._credentials, made._undrained = self._credentials, dict(self._undrained)
        return made

    def __contains__(self, certificate: bytes) -> bool:
        return certificate in self._issuers or certificate in self._certified_nodes or certificate in self._credentials

    def __len__(self) -> int:
        return len(self._issuers) + len(self._certified_nodes) + len(self._credentials)

    def certificate(self, certificate: bytes) -> Certificate | None:
        """The certificate with this hash. Unless it is an issuer's, it is unpacked and parsed again each time."""
        if certificate in self._issuers or certificate not in self:
            return self._issuers.get(certificate)
        found = self._verifier.read(self._raw(certificate))
        assert isinstance(found, (NodeCertificate, Countersignature)), "nothing else is packed"
        return found

    def issuer(self, certificate: bytes) -> AdminCertificate | InviteCertificate | None:
        return self._issuers.get(certificate)

    @property
    def issuers(self) -> Map[bytes, AdminCertificate | InviteCertificate]:
        """All admin certificates and invites, by hash."""
        return self._issuers

    @property
    def credentials(self) -> Map[bytes, CertifiedNode]:
        """The certified nodes, by the hashes of their credentials."""
        return self._certified_nodes

    def credential_of(self, certificate: bytes) -> CertifiedNode | None:
        """The node with this certificate, if a peer has countersigned it. Of several countersignatures, the one with
        the lowest hash is used."""
        found = self._credentials.get(certificate)
        return None if found is None else self._certified_nodes[found]

    def users(self, invite: bytes) -> frozenset[NodeKey]:
        """All nodes that a peer has ever let in with this invite, as far as this store knows. Looks at all
        credentials."""
        return frozenset(certified.node for certified in self.joined_with(invite))

    def joined_with(self, invite: bytes) -> Iterator[CertifiedNode]:
        """The nodes that joined with this invite, once for each of their credentials."""
        return (certified for certified in self._certified_nodes.values() if certified.joined_with == invite)

    def descendants(self, nodes: Iterable[NodeKey]) -> set[NodeKey]:
        """All nodes that one of `nodes` has ever let in, all nodes that these have let in, and so on. Looks at all
        credentials."""
        admitted: defaultdict[NodeKey, list[NodeKey]] = defaultdict(list)
        for certified in self._certified_nodes.values():
            if certified.parent is not None:
                admitted[certified.parent.node].append(certified.node)
        found: set[NodeKey] = set()
        unvisited = list(nodes)
        while unvisited:
            below = [node for node in admitted[unvisited.pop()] if node not in found]
            found.update(below)
            unvisited += below
        return found

    def forget(self, credential: bytes, in_use: Callable[[CertifiedNode], bool]) -> list[bytes]:
        """Drop a credential that its node has replaced, and the credentials above it that nobody uses any more. Returns
        the hashes of the dropped documents.

        A credential stays if another one rests on it. Looks at all credentials.
        """
        gone: list[bytes] = []
        certified = self._certified_nodes.get(credential)
        while certified is not None and not in_use(certified):
            above = (other.parent for other in self._certified_nodes.values())
            if any(other is not None and other.credential == credential for other in above):
                break
            gone += self._delete(certified)
            certified = certified.parent
            credential = certified.credential if certified is not None else b""
        return gone

    def drop(self, credential: bytes) -> list[CertifiedNode]:
        """Drop a credential and all that rest on it. Returns the dropped ones. Looks at all credentials."""
        found = [
            certified
            for certified in self._certified_nodes.values()
            if any(at.credential == credential for at in certified.with_ancestors())
        ]
        for certified in found:
            for key in self._delete(certified):
                self._undrained.pop(key, None)
        return found

    def _delete(self, certified: CertifiedNode) -> list[bytes]:
        """Drop one credential. Returns the hashes of the documents that are not needed any more."""
        self._certified_nodes = self._certified_nodes.delete(certified.credential)
        same_certificate = [
            key for key, other in self._certified_nodes.items() if other.certificate == certified.certificate
        ]
        if certified.parent is None:
            return [certified.credential]
        if same_certificate:
            self._credentials = self._credentials.set(certified.certificate, min(same_certificate))
            return [certified.credential]
        self._credentials = self._credentials.delete(certified.certificate)
        return [certified.credential, certified.certificate]

    def forget_unused(self, wall: int, ended: Collection[bytes]) -> list[bytes]:
        """Drop expired invites that no node has used. Returns their hashes.

        `ended` are the hashes of the invites that an admin has ended. The others are kept for `UNENDED` seconds longer.
        """
        used = {certified.joined_with for certified in self._certified_nodes.values()}
        gone = [
            key
            for key, issuer in self._issuers.items()
            if isinstance(issuer, InviteCertificate)
            and issuer.deadline < wall - (0 if key in ended else UNENDED)
            and key not in used
        ]
        for key in gone:
            self._issuers = self._issuers.delete(key)
        return gone

    def documents(self) -> list[bytes]:
        """All raw documents, ancestors before descendants."""
        return self.ancestry(sorted((*self._issuers, *self._certified_nodes)))

    def drain(self) -> list[bytes]:
        """The raw documents that were stored since the last call, ancestors before descendants."""
        undrained, self._undrained = self._undrained, {}
        return list(undrained.values())

    def certified(self, credential: bytes) -> CertifiedNode | None:
        """The node that a credential admits, if the credential is stored."""
        return self._certified_nodes.get(credential)

    def lineage(self, credential: bytes) -> list[bytes]:
        """The raw documents that are needed to verify this credential if the countersigner's chain is known already."""
        certified = self._certified_nodes[credential]
        issuers = self.lineage_of_certificate(certified.invite or certified.admin)
        return [*issuers, *self._unpack(certified)]

    def lineage_of_certificate(self, issuer: bytes) -> list[bytes]:
        """The raw certificates of the issuers down to this one. The one that the root key signed comes first."""
        line: list[bytes] = []
        above: tuple[bytes, ...] = (issuer,)
        while above:
            line.append(self._issuers[above[0]].document.raw)
            above = parents(self._issuers[above[0]])
        return line[::-1]

    def with_issuers(self, statement: Record | Remove) -> list[bytes]:
        """The raw statement. If an admin signed it, the admin's certificate comes before it."""
        issuers = self.lineage_of_certificate(statement.by) if isinstance(statement, AdminDocument) else []
        return [*issuers, statement.raw]

    def ancestry(self, credentials: Iterable[bytes]) -> list[bytes]:
        """The raw documents of these credentials and of everything that they rest on, ancestors first, each once.
        Hashes of issuers' certificates are accepted, too."""
        return [raw for _, bundle in self.bundles(credentials) for raw in bundle]

    def bundles(self, credentials: Iterable[bytes]) -> Iterator[tuple[bytes, list[bytes]]]:
        """The same documents as in `ancestry`, grouped by credential, because a node certificate and its
        countersignature are of no use without each other.

        The groups are made one at a time, because unpacked documents are several times as large.
        """
        found: set[bytes] = set()
        certificates: set[bytes] = set()
        stack = list(credentials)[::-1]
        while stack:
            certified = self._certified_nodes.get(stack[-1])
            absent = [above for above in self._above(stack[-1], certified) if above not in found]
            if absent:
                stack.extend(absent)
                continue
            at = stack.pop()
            if at in found:
                continue
            found.add(at)
            if certified is None:
                yield at, [self._issuers[at].document.raw]
            else:
                yield at, list(self._unpack(certified))[certified.certificate in certificates :]
                certificates.add(certified.certificate)

    def _above(self, certificate: bytes, certified: CertifiedNode | None) -> tuple[bytes, ...]:
        """The hashes of the issuer and of the credential on which this certificate rests directly."""
        if certified is None:
            return parents(self._issuers[certificate])
        issuer = certified.invite or certified.admin
        return (issuer,) if certified.parent is None else (issuer, certified.parent.credential)

    def _raw(self, certificate: bytes) -> bytes:
        issuer = self._issuers.get(certificate)
        if issuer is not None:
            return issuer.document.raw
        credential = self._credentials.get(certificate)
        if credential is not None:
            return self._unpack(self._certified_nodes[credential])[0]
        return self._unpack(self._certified_nodes[certificate])[-1]

    def _unpack(self, certified: CertifiedNode) -> tuple[bytes, ...]:
        return certificates(certified, self.mesh)

    def _store_issuer(self, certificate: AdminCertificate | InviteCertificate) -> None:
        self._issuers = self._issuers.set(certificate.document.hash, certificate)
        self._undrained[certificate.document.hash] = certificate.document.raw

    def _store(self, certified: CertifiedNode, *certificates: Certificate) -> None:
        """Store a node. `certificates` are the node certificate and, if there is one, its countersignature."""
        packed = pack([certificate.document.raw for certificate in certificates], self.mesh, _values(certified))
        certified = replace(certified, packed=packed)
        self._certified_nodes = self._certified_nodes.set(certified.credential, certified)
        for certificate in certificates:
            if certificate.document.hash not in self._credentials:
                self._undrained[certificate.document.hash] = certificate.document.raw
        if certified.parent is not None:
            lowest = min(certified.credential, self._credentials.get(certified.certificate, certified.credential))
            self._credentials = self._credentials.set(certified.certificate, lowest)


def certificates(certified: CertifiedNode, mesh: str) -> tuple[bytes, ...]:
    """The raw node certificate and, if there is one, the raw countersignature."""
    return unpack(certified.packed, mesh, _values(certified))


def _values(certified: CertifiedNode) -> tuple[bytes, ...]:
    """The values that both a `CertifiedNode` and its certificates contain, in the order of the certificates' fields."""
    own = (certified.invite or certified.admin, certified.node, certified.wireguard, certified.curve)
    return own if certified.parent is None else (*own, certified.certificate, certified.parent.credential)


def parents(certificate: Certificate) -> tuple[bytes, ...]:
    """The hashes of the certificates that a certificate names."""
    match certificate:
        case AdminCertificate():
            return ()
        case InviteCertificate() | NodeCertificate():
            return (certificate.issuer,)
        case Countersignature():
            return (certificate.certificate, certificate.by)
