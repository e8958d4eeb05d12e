"""Handles join requests: a peer validates the joining node's token, then countersigns its certificate or refuses.

`countersign` runs the checks in order, and each refusal has its own error code. The joining node
(`actors/mesh/joining.py`) then publishes its first node record, which makes it a member.

A token carries an invitation certificate. Any peer may admit a node while the token has a use left, so there is no
single point of failure. A peer counts its own countersignatures immediately, so it never spends one use twice.
"""

from collections.abc import Callable, Iterator
from hmac import compare_digest

from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.admins import roles_by_node
from smeg.crdt.document_store import DocumentStore
from smeg.documents.addresses import node_id
from smeg.documents.annexes import Annex
from smeg.documents.certificates import (
    AdminCertificate,
    Certificate,
    Countersignature,
    InviteCertificate,
    NodeCertificate,
    Role,
    new_countersignature,
)
from smeg.documents.keys import NodeKey, Secret, possession_proof, verify, x25519_public
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import Remove, SettingPart
from smeg.documents.tallies import INVITE_PREFIX_BYTES, uses_by_invite
from smeg.documents.token_summary import TokenSummary
from smeg.documents.tokens import token_proof_message
from smeg.documents.verifier import check_mesh
from smeg.errors import RemoteError
from smeg.model.settings.enforced_rules import SETTING
from smeg.wire.payloads import PayloadKind, chunks, expect, pack

MAX_CLOCK_LAG = 600
"""Seconds by which a peer's clock may be behind the clock of an admin whose tokens it accepts."""
_END_MARKER = b""
_GET_NEW_TOKEN = "run `smeg-cli invite` on an admin's machine to get a new one"


class MembershipEnded(RemoteError):
    """The certificate's serial number is too low to rejoin after the leave or eviction `remove`."""

    def __init__(self, remove: Remove, code: str, message: str, hint: str) -> None:
        super().__init__(code, message, hint)
        self.remove = remove


class Admission:
    """Answers joining nodes. `curve` is a ZeroMQ CURVE key: this node's secret one in the constructor, and elsewhere
    the joining node's public one. `wall` returns Unix time. The owner keeps the public attributes up to date."""

    def __init__(self, store: DocumentStore, identity: Secret, curve: Secret, wall: Callable[[], int]) -> None:
        self._chain = store.chain
        self._replica = store.replica
        self._roster = store.roster  # Who is a member, and why the others are not.
        self._gc = store.gc
        self._verifier = store.verifier
        self._identity = identity
        self._own_curve_secret = curve
        self._wall = wall
        self.clock_error = 0
        """Seconds by which this host's clock is ahead of those of most members."""
        self.credential: bytes | None = None
        """The hash of the document that admitted this node (its *credential*), once it is a member."""
        self.tokens_since = 0
        """Older tokens are refused, because this node has lost their cancellations. In seconds since 1970."""

    def answer(self, kind: PayloadKind, request: list[bytes], curve: bytes) -> Iterator[bytes]:
        """The payloads that answer a `CREDENTIAL_REQUEST` or a `JOIN_REQUEST`. Raises `RemoteError`."""
        if kind is PayloadKind.CREDENTIAL_REQUEST:
            return self.show_credential(request, curve)
        return self.welcome(self.admit(request, curve))

    def admit(self, request: list[bytes], curve: bytes) -> CertifiedNode:
        """Handle a `JOIN_REQUEST`: certificates, then a proof of the WireGuard key. Raises `RemoteError`."""
        if len(request) < 2:
            raise RemoteError("malformed", "the request to join has no certificates or no proof")
        *certificates, proof = request
        return self.countersign(certificates, proof, curve)

    def welcome(self, certified: CertifiedNode) -> Iterator[bytes]:
        """The payloads for a node that was admitted. They contain, in this order:

        - the access rules (ACL), so that the node enforces them from its first tunnel on;
        - the last record, annex and removals of an earlier membership, whose sequence numbers the node has to exceed;
        - its certificates.
        """
        record_and_removals = self._replica.statements(certified.node)  # Its record, its leave and its eviction.
        newest_annex = self._replica.sorted_annexes(certified.node)[-1:]
        earlier = [each.raw for each in (*record_and_removals, *newest_annex)]
        certificates = self._chain.ancestry([certified.credential])
        return chunks(PayloadKind.ADMITTED, [*self._access_rules(), *earlier, *certificates])

    def _access_rules(self) -> list[bytes]:
        """The raw documents of the access rules with the certificates of their admins, each once."""
        stored = self._replica.admin_documents.values()
        parts = [each for each in stored if isinstance(each, SettingPart) and each.setting == SETTING]
        parts.sort(key=lambda part: part.node)
        documents = (raw for part in parts for raw in self._chain.with_issuers(part))
        return list(dict.fromkeys(documents))

    def show_credential(self, request: list[bytes], curve: bytes) -> Iterator[bytes]:
        """Respond to a `CREDENTIAL_REQUEST` with this node's certificate chain. Raises `RemoteError`.

        The certificates name other members, so only the holder of a token gets them. The token may be expired or
        revoked: its holder needs the chain to authenticate the refusal.
        """
        raw_admin, raw_invite, proof = expect(request, None, None, None)  # Three items of any size.
        admin = self._verifier.read(raw_admin)
        invite = self._verifier.read(raw_invite)
        if not isinstance(admin, AdminCertificate) or not isinstance(invite, InviteCertificate):
            raise RemoteError("malformed", "the request has no invitation")

        signed_message = token_proof_message(curve, x25519_public(self._own_curve_secret))
        if not verify(invite.key, proof, signed_message):
            raise RemoteError("no-possession", "the holder of the token did not sign this request")
        self._chain.verify_invite(invite, {admin.document.hash: admin})

        own_chain = self._chain.ancestry([self._own_certified().credential])
        return chunks(PayloadKind.CREDENTIAL, [*own_chain, _END_MARKER])

    def countersign(self, documents: list[bytes], proof: bytes, curve: bytes) -> CertifiedNode:
        """Admit the holder of the CURVE key `curve` if `documents` allow it. Raises `RemoteError`."""
        own = self._own_certified()
        certificate, attached = self._parse_certificates(documents)
        invite = self._chain.check_request(certificate, attached)
        self._check_keys(certificate, proof, curve)
        self._check_earlier_membership(certificate)

        admitted_before = self._chain.countersigned(certificate.document.hash)
        if admitted_before is not None:  # A repeated request spends no further use of the token.
            return admitted_before
        self._check_token(certificate, invite)
        self._check_admin_role(certificate.key)

        timestamp = self._timestamp(invite, own)
        signed = new_countersignature(certificate.document, own.credential, timestamp, self._identity)
        countersignature = self._verifier.read(signed.raw)
        assert isinstance(countersignature, Countersignature)
        return self._chain.verify_credential(signed.hash, {**attached, signed.hash: countersignature})

    def _parse_certificates(self, documents: list[bytes]) -> tuple[NodeCertificate, dict[bytes, Certificate]]:
        """The last node certificate in a join request, and all its certificates by hash."""
        attached: dict[bytes, Certificate] = {}
        node_certificate: NodeCertificate | None = None
        for parsed in map(self._verifier.read, documents):
            check_mesh(parsed, self._chain.mesh)
            if isinstance(parsed, (Record, Remove, Annex)):
                raise RemoteError("malformed", "the request to join has documents that are not certificates")
            attached[parsed.document.hash] = parsed
            if isinstance(parsed, NodeCertificate):
                node_certificate = parsed
        if node_certificate is None:
            raise RemoteError("malformed", "the request to join has no node certificate")
        return node_certificate, attached

    def _timestamp(self, invite: InviteCertificate, own: CertifiedNode) -> int:
        """The timestamp for a countersignature. An ephemeral member's lifetime counts from it, so skew is corrected."""
        if not invite.grant.ephemeral:
            return self._wall()
        corrected = self._wall() - self.clock_error
        latest_valid = min(invite.deadline, own.expires - 1)  # `chain.py` refuses a later countersignature.
        return max(0, min(corrected, latest_valid))

    def _own_certified(self) -> CertifiedNode:
        """This node's certificate data. Raises `RemoteError` if this node may not admit others."""
        certified = self._chain.certified(self.credential) if self.credential else None
        if certified is None or certified.node not in self._roster.members:
            raise RemoteError("not-a-member", "the node that was asked is not a member itself", "ask another member")
        if certified.role is not Role.PEER:
            message = "the node that was asked is a client, which cannot admit others"
            raise RemoteError("no-authority", message, "ask a peer")
        if certified.expires <= self._wall():
            message = "no admin has renewed the certificate of the node that was asked, so it cannot admit others"
            raise RemoteError("no-authority", message, "start smeg-node on an admin's machine")
        return certified

    def _check_keys(self, certificate: NodeCertificate, proof: bytes, curve: bytes) -> None:
        if certificate.curve != curve:
            raise RemoteError("key-mismatch", "the certificate names another CURVE key than this connection uses")

        expected_proof = possession_proof(self._own_curve_secret, certificate.wireguard, certificate.document.raw)
        if not compare_digest(proof, expected_proof):
            raise RemoteError("no-possession", "the holder of the WireGuard key did not sign this request")
        if certificate.proof and not certificate.proven:
            raise RemoteError("no-possession", "the certificate does not prove that its holder has both of its keys")

        others = (member.certified for member in self._roster.members.values() if member.key != certificate.key)
        if any(other.wireguard == certificate.wireguard or other.curve == certificate.curve for other in others):
            raise RemoteError("key-taken", "another member has this WireGuard or CURVE key")

    def _check_token(self, certificate: NodeCertificate, invite: InviteCertificate) -> None:
        wall = self._wall()
        created_at = invite.serial
        if wall < created_at - MAX_CLOCK_LAG:
            message = "the clock of the node that was asked is behind, so it cannot tell whether this token has expired"
            raise RemoteError("no-authority", message, "ask another member, or set that clock")
        is_garbage_collected = TokenSummary.of(invite) in self._roster.removals.retired
        if invite.deadline < wall or is_garbage_collected:
            raise RemoteError("token-expired", "this token has expired", _GET_NEW_TOKEN)
        if certificate.grant.expires <= wall:
            raise RemoteError("grant-expired", "the membership that this token grants has ended", _GET_NEW_TOKEN)

        if created_at < self.tokens_since:
            message = "the node that was asked has lost its database since this token was created"
            raise RemoteError("token-revoked", message, _GET_NEW_TOKEN)
        if self._roster.removals.is_invite_void(invite.document.hash):
            message = "this token was cancelled, or a node that had used it was evicted"
            raise RemoteError("token-revoked", message, _GET_NEW_TOKEN)
        if not self._roster.admins.is_in_force(invite.issuer, invite.document.hash):
            message = "the admin who created this token is no longer an admin"
            raise RemoteError("token-revoked", message, "ask another admin")

        if self._count_other_users(certificate.key, invite) >= invite.uses:
            message = f"this token has no uses left ({invite.uses} of {invite.uses})"
            raise RemoteError("token-used", message, _GET_NEW_TOKEN)

        earlier = self._roster.certified(certificate.key)
        if earlier is None or earlier.joined_with != invite.document.hash:
            return
        if self._roster.restrictions.of(earlier).has_ended(wall):
            raise RemoteError("grant-expired", "the access that this token gave this node has expired", _GET_NEW_TOKEN)

    def _check_admin_role(self, node: NodeKey) -> None:
        """No token makes an admin. A role that has outlasted a membership must not go to the machine's next user."""
        admins = self._roster.admins.current()
        is_new = node not in self._replica.records and all(admin.key != node for admin in admins)
        if is_new:
            return
        credentials = list(self._chain.credentials.values())
        roles = roles_by_node(admins, credentials).get(node)
        if roles is None:
            return

        key = node_id(roles[-1].key)[:SHORT_ID_LENGTH]
        hint = f"run `smeg-cli admin remove {key}` on an admin's machine, and then use this token again"
        if all(admin in roles for admin in admins):
            hint = f"make a member an admin with `smeg-cli admin add` and the recovery code, then {hint}"
        raise RemoteError("still-admin", "this machine is still an admin from an earlier membership", hint)

    def _count_other_users(self, node: NodeKey, invite: InviteCertificate) -> int:
        """The number of other nodes that have used an invitation. Garbage-collected ephemeral users survive only as
        anonymous counts (tallies), from which `node` cannot be subtracted. So these count only if `node` is new."""
        invite_hash = invite.document.hash
        users = self._chain.users(invite_hash)
        if invite.grant.ephemeral and node not in users:
            uses = uses_by_invite(self._chain.joined_with(invite_hash), self._gc.tallies)
            return uses[invite_hash[:INVITE_PREFIX_BYTES]]

        # A node may repeat an unfinished join. But once it has left, its own use is spent, too.
        if not invite.grant.ephemeral and self._has_left_after_using(node, invite_hash):
            return len(users)
        return len(users - {node})

    def _has_left_after_using(self, node: NodeKey, invite_hash: bytes) -> bool:
        leave = self._replica.leaves.get(node)
        if leave is None:
            return False
        memberships = (each for each in self._chain.joined_with(invite_hash) if each.node == node)
        return any(each.serial <= leave.serial for each in memberships)

    def _check_earlier_membership(self, certificate: NodeCertificate) -> None:
        eviction = max(self._replica.evictions(certificate.key), key=lambda each: each.serial, default=None)
        if eviction is not None and eviction.serial >= certificate.serial:
            raise MembershipEnded(eviction, "evicted", "this node was evicted", "ask an admin for a new invitation")
        leave = self._replica.leaves.get(certificate.key)
        if leave is not None and leave.serial > certificate.serial:
            message = "this certificate is older than one that has ended"
            raise MembershipEnded(leave, "old-serial", message, "join again")


def refusal_payloads(error: RemoteError) -> list[bytes]:
    """The payloads for a node that was refused. The leave or eviction that ended an earlier membership tells the node
    which serial number its certificate needs."""
    payloads: list[bytes] = []
    if isinstance(error, MembershipEnded):
        payloads.append(pack(PayloadKind.ADMITTED, [error.remove.raw]))

    problem = error.problem
    texts = [problem.code.encode(), problem.message.encode(), problem.hint.encode()]
    payloads.append(pack(PayloadKind.REFUSED, texts))
    return payloads
