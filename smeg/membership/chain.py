"""Verification of certificates: which ones are accepted, and what each credential proves.

A credential is the document that admits a node: a countersignature by a peer, or a node certificate that an admin
issued itself. A certificate is stored only together with everything that it rests on. So all stored certificates go
back to the root key, and no other node has to be asked. Clocks, removes and the number of uses of an invitation are not
considered here: `roster` does that.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Self

from immutables import Map

from smeg.documents.addresses import mesh_id
from smeg.documents.certificates import (
    AdminCertificate,
    Certificate,
    Countersignature,
    InviteCertificate,
    NodeCertificate,
    Role,
)
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode
from smeg.documents.verifier import Verifier, check_mesh
from smeg.errors import RemoteError
from smeg.membership.certificate_store import CertificateStore, parents

USES_SLACK = 64
"""The store keeps at most twice as many credentials of one invite as it has uses, plus this many. In a divided mesh an
invite may be overdrawn, but nobody may flood the mesh with it. The credentials with the lowest serial numbers stay. So
all replicas keep the same ones, in whatever order they arrived."""


class MissingDocuments(RemoteError):
    """Certificates that are needed to follow a chain are missing. The node that sent the rest can be asked for them."""

    def __init__(self, hashes: frozenset[bytes]) -> None:
        super().__init__("missing-documents", f"{len(hashes)} certificates are missing")
        self.hashes = hashes


class Chain(CertificateStore):
    def __init__(self, mesh: str, verifier: Verifier) -> None:
        super().__init__(mesh, verifier)
        self._credentials_per_invite: Map[bytes, int] = Map()
        """The number of stored credentials of each invite."""
        self._awaiting_countersignature: dict[bytes, NodeCertificate] = {}
        """Node certificates that were verified while following a chain. Each one is stored only with its
        countersignature."""
        self.displaced: list[CertifiedNode] = []
        """Credentials that were dropped to make room for others, because their invite was used too often."""
        self.is_confirmed: Callable[[NodeKey], bool] = lambda _: False
        """Whether an admin has confirmed a node. A confirmed node stays, whatever others do with its token."""

    def fork(self) -> Self:
        made = super().fork()
        made._credentials_per_invite = self._credentials_per_invite
        return made

    def establish(self, credential: bytes, attached: Mapping[bytes, Certificate]) -> CertifiedNode:
        """Verify a credential with the `attached` certificates, and store it with everything that it rests on.

        Raises `MissingDocuments`, or `RemoteError` if something in the chain is wrong.
        """
        known = self._certified_nodes.get(credential)
        if known is not None:
            return known
        try:
            self._follow(credential, attached)
        finally:
            # Anybody who has a token can make any number of node certificates. So none is kept without a
            # countersignature.
            self._awaiting_countersignature.clear()
        certified = self._certified_nodes.get(credential)
        if certified is None:
            raise RemoteError("no-credential", "the node certificate has no countersignature by a peer")
        return certified

    def _follow(self, credential: bytes, attached: Mapping[bytes, Certificate]) -> None:
        """Verify and store a certificate after its ancestors. Once one of these is missing, nothing more is verified:
        the rest is only searched for others that are missing."""
        missing: set[bytes] = set()
        stuck: set[bytes] = set()
        stack = [credential]
        while stack:
            at = stack[-1]
            certificate = attached.get(at)
            if at in self or at in self._awaiting_countersignature or at in stuck:
                stack.pop()
            elif certificate is None:
                missing.add(at)
                stuck.add(at)
            else:
                unknown = [
                    p for p in parents(certificate) if p not in self and p not in self._awaiting_countersignature
                ]
                absent = [p for p in unknown if p not in stuck]
                if absent:
                    stack.extend(absent)
                elif missing:
                    stuck.add(at)
                else:
                    self._verify_and_store(certificate)
        if missing:
            raise MissingDocuments(frozenset(missing))

    def establish_issuer(self, certificate: bytes, attached: Mapping[bytes, Certificate]) -> AdminCertificate:
        """Verify and store an admin certificate. Raises the same errors as `establish`."""
        found = self._issuers.get(certificate) or attached.get(certificate)
        if found is None and certificate not in self:
            raise MissingDocuments(frozenset({certificate}))
        if not isinstance(found, AdminCertificate):
            raise RemoteError("malformed", "this is not the certificate of an admin")
        if certificate not in self._issuers:
            self._verify_and_store(found)
        return found

    def establish_invite(self, certificate: bytes, attached: Mapping[bytes, Certificate]) -> None:
        """Verify and store an invite, whether or not a node has used it. Raises the same errors as `establish`."""
        invite = attached[certificate]
        if isinstance(invite, InviteCertificate) and certificate not in self._issuers:
            self.establish_issuer(invite.issuer, attached)
            self._verify_and_store(invite)

    def check_request(self, certificate: NodeCertificate, attached: Mapping[bytes, Certificate]) -> InviteCertificate:
        """Verify a node certificate that needs a countersignature, but store only its issuers. Raises `RemoteError`."""
        invite = self._issuers.get(certificate.issuer) or attached.get(certificate.issuer)
        if not isinstance(invite, InviteCertificate):
            raise RemoteError("malformed", "the request to join has no invitation")
        if certificate.issuer not in self._issuers:
            self.establish_invite(certificate.issuer, attached)
        self._check_node(certificate, invite)
        return invite

    def _verify_and_store(self, certificate: Certificate) -> None:
        """Verify a certificate whose parents are known, then store it."""
        check_mesh(certificate, self.mesh)
        key = certificate.document.hash
        match certificate:
            case AdminCertificate():
                if mesh_id(certificate.root) != self.mesh:
                    raise RemoteError("wrong-root", "the root key of another mesh has signed this admin's certificate")
                self._check_signature(certificate, certificate.root)
                self._store_issuer(certificate)
            case InviteCertificate():
                admin = self._issuers.get(certificate.issuer)
                if not isinstance(admin, AdminCertificate):
                    raise RemoteError("malformed", "no admin issued this invitation")
                self._check_signature(certificate, admin.key)
                certificate.grant.check_within(admin.grant)
                self._store_issuer(certificate)
            case NodeCertificate():
                issuer = self._issuers.get(certificate.issuer)
                if issuer is None:
                    raise RemoteError("malformed", "neither an admin nor an invitation issued this node certificate")
                self._check_node(certificate, issuer)
                if isinstance(issuer, AdminCertificate):
                    self._store(_certified(certificate, key, issuer.document.hash, None, None), certificate)
                else:
                    self._awaiting_countersignature[key] = certificate
            case Countersignature():
                self._store_countersigned(certificate)

    def _check_node(self, certificate: NodeCertificate, issuer: AdminCertificate | InviteCertificate) -> None:
        self._check_signature(certificate, issuer.key)
        certificate.grant.check_within(issuer.grant)

    def _store_countersigned(self, countersignature: Countersignature) -> None:
        named = countersignature.certificate
        certificate = self._awaiting_countersignature.get(named) or self.certificate(named)
        by = self._certified_nodes.get(countersignature.by)
        if not isinstance(certificate, NodeCertificate) or by is None:
            raise RemoteError("malformed", "the countersignature lacks a certificate or a credential")
        invite = self._issuers[certificate.issuer]
        if not isinstance(invite, InviteCertificate):
            raise RemoteError("malformed", "a countersignature is not needed here")
        if by.role is not Role.PEER or by.node == certificate.key:
            raise RemoteError("no-authority", "only another node that is a peer may countersign")
        if countersignature.at >= by.expires:
            raise RemoteError("no-authority", "the countersignature is by a node whose own certificate had expired")
        if countersignature.at > invite.deadline:
            raise RemoteError("token-expired", "the countersignature was made after the invitation had expired")
        self._check_signature(countersignature, by.node)
        key, invitation = countersignature.document.hash, invite.document.hash
        certified = _certified(certificate, key, invite.issuer, invitation, by)
        count = self._credentials_per_invite.get(invitation, 0)
        if count >= 2 * invite.uses + USES_SLACK and not self.is_confirmed(certified.node):
            count = self._make_room(certified, invite)
        self._store(certified, certificate, countersignature)
        self._credentials_per_invite = self._credentials_per_invite.set(invitation, count + 1)

    def _make_room(self, new: CertifiedNode, invite: InviteCertificate) -> int:
        """Drop the last credential of an invite if there are too many. Returns how many are left.

        Raises `RemoteError` if the new credential would be the last.
        """
        stored = [each for each in self._certified_nodes.values() if each.invite == new.invite]
        unconfirmed = [each for each in stored if not self.is_confirmed(each.node)]
        if len(unconfirmed) < 2 * invite.uses + USES_SLACK:
            return len(stored)
        last = max(unconfirmed, key=_drop_order)
        if _drop_order(last) < _drop_order(new) or any(at.credential == last.credential for at in new.with_ancestors()):
            raise RemoteError("invite-flooded", "the invitation was used far more often than it allows")
        dropped = self.drop(last.credential)
        self.displaced += dropped
        return len(stored) - sum(each.invite == new.invite for each in dropped)

    def _check_signature(self, certificate: Certificate, key: bytes) -> None:
        if not self._verifier.signed(certificate, key):
            raise RemoteError("bad-signature", f"the signature of the {certificate.document.kind.value} does not match")


def _drop_order(certified: CertifiedNode) -> tuple[int, bytes]:
    """Sort key for the credentials of an invite. If there are too many, the last one in this order is dropped."""
    return certified.serial, certified.credential


def _certified(
    certificate: NodeCertificate, credential: bytes, admin: bytes, invite: bytes | None, by: CertifiedNode | None
) -> CertifiedNode:
    renewal = certificate.renewal if invite is None else None
    first_admission = renewal if renewal is not None and renewal.host else None
    return CertifiedNode(
        certificate.key,
        certificate.wireguard,
        certificate.curve,
        certificate.serial,
        certificate.grant,
        credential,
        certificate.document.hash,
        admin,
        invite,
        by,
        original_invite=first_admission.invite if first_admission is not None else None,
        original_countersigner=NodeKey(first_admission.host) if first_admission is not None else None,
        former=renewal.former if renewal is not None else None,
    )
