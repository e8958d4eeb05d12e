"""Signs and parses certificates: the chain root → admin → invite → node, and the countersignature that admits a node.

Each names its issuer by hash, and can only narrow what the issuer allows. `smeg/crdt/chain.py` verifies them.
An *invite* is the certificate behind a join token, and a *seed* is a secret Ed25519 key.
A new field goes into the certificate's class, the function that signs it, and `read_certificate`.
"""

from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv6Network

from msgspec import Struct

from smeg.commands.argument_limits import MAX_USES
from smeg.documents.addresses import mesh_id
from smeg.documents.exchange_proofs import PROOF_BYTES, is_valid_proof
from smeg.documents.keys import KEY_BYTES, NodeKey, Secret, from_base64, node_key
from smeg.documents.signing import Document, Fields, Kind, encode, seal
from smeg.errors import RemoteError

MAX_SERIAL = 2**53 - 1
MAX_TIME = 2**40
"""The upper bound for timestamps in input, in seconds since 1970."""
MAX_END = 2**37
"""The latest end of a membership. Unlike `MAX_TIME`, it can be shown as a date."""
CERTIFICATE_LIFETIME = 365 * 24 * 3600
"""The lifetime of a node certificate, in seconds. An admin's daemon renews it at half-life."""
ALL_PREFIXES = (IPv6Network("::/0"),)


class Role(StrEnum):
    PEER = "peer"
    """Can be reached from outside, forwards packets for its clients, and may admit nodes."""
    CLIENT = "client"
    """Is behind NAT. It dials other nodes and is never dialled."""


@dataclass(frozen=True, slots=True)
class Grant:
    """The permissions of a certificate's holder."""

    role: Role
    """The widest permitted role: an issuer with the role peer may certify clients, but not the other way round."""
    prefixes: tuple[IPv6Network, ...]
    """The prefixes for which the holder may advertise routes, beside its own address."""
    exit: bool
    """Whether it may advertise a default route."""
    expires: int
    """In seconds since 1970."""
    ephemeral: bool = False
    """Whether the holder's documents are garbage-collected after it has gone. For a node that has joined with an
    invitation, only the invitation decides: stored node certificates may lack the flag."""

    def check_within(self, issuer: Grant) -> None:
        """Raise `RemoteError` (`too-broad`) if this grant allows more than that of the issuer."""
        if self.role is Role.PEER and issuer.role is not Role.PEER:
            raise RemoteError("too-broad", "the certificate makes a peer, but its issuer may only make clients")
        if self.exit and not issuer.exit:
            raise RemoteError("too-broad", "the certificate allows a default route, but its issuer may not")
        if self.expires > issuer.expires:
            raise RemoteError("too-broad", "the certificate lasts longer than that of its issuer")
        for prefix in self.prefixes:
            if not any(prefix.subnet_of(wider) for wider in issuer.prefixes):
                raise RemoteError("too-broad", f"the certificate allows {prefix}, but its issuer may not")


def _grant_fields(grant: Grant) -> dict[str, object]:
    fields: dict[str, object] = {
        "role": grant.role.value,
        "prefixes": [str(prefix) for prefix in grant.prefixes],
        "exit": grant.exit,
        "expires": grant.expires,
    }
    if grant.ephemeral:
        fields["ephemeral"] = True
    return fields


def _read_grant(fields: Fields) -> Grant:
    try:
        role = Role(fields.text("role", 10))
    except ValueError as error:
        raise RemoteError("malformed", "the role in the certificate is neither peer nor client") from error
    expires = fields.integer("expires", 0, MAX_TIME)
    ephemeral = fields.unchecked("ephemeral") is True
    return Grant(role, fields.prefixes("prefixes"), fields.flag("exit"), expires, ephemeral)


@dataclass(frozen=True, slots=True)
class AdminCertificate:
    """Makes a key an admin. It is signed by the root key and contains that key, whose hash is the mesh id."""

    document: Document
    root: bytes
    key: NodeKey
    serial: int
    grant: Grant


@dataclass(frozen=True, slots=True)
class InviteCertificate:
    """Authorises nodes to join. It is signed by an admin, and `key` belongs to the secret key in the token."""

    document: Document
    issuer: bytes
    """Hash of the admin certificate."""
    key: NodeKey
    serial: int
    deadline: int
    """The time until which a peer may countersign, in seconds since 1970."""
    uses: int
    grant: Grant
    term: int = 0
    """The lifetime of the node certificates issued under this invite, in seconds. 0 if signed by 0.1.0."""
    ends: int | None = None
    """When the memberships of its users end, unless a restriction says otherwise (`restrictions.py`)."""
    is_for_guests: bool = False
    """Repeats the tag `guest`, because a member may know the invitation's users before their tags."""


class FormerKey(Struct, frozen=True):
    """A node's WireGuard key from before a key rotation. For a while the node can be reached with both keys."""

    wireguard: bytes
    port: int
    """The UDP port on which the node listens with this key; 0 if it is not known."""
    until: int
    """In seconds since 1970."""


class Renewal(Struct, frozen=True):
    """Additional data in a renewed certificate."""

    at: int
    """When the renewed certificate was issued, in seconds since 1970."""
    invite: bytes = b""
    """Hash of the invitation with which the node has joined. It is written and read only together with `host`."""
    host: bytes = b""
    """The key of the countersigner (the peer that admitted the node); empty if no peer did."""
    former: FormerKey | None = None  # Set if the renewal has replaced the WireGuard key.
    joined_as_guest: bool = False
    """Repeats the invitation's `is_for_guests`, because a member that joins later may never get that invitation."""


class NodeCertificate(Struct, frozen=True):
    """Binds together a node's identity key, its WireGuard key and its CURVE key (ZeroMQ's transport key). It is signed
    by the invite's key, or by an admin."""

    document: Document
    issuer: bytes
    """Hash of the invite or admin certificate."""
    key: NodeKey
    wireguard: bytes
    curve: bytes
    serial: int
    """Normally the Unix time of the join. It grows with every certificate of a node, except in a renewal."""
    grant: Grant
    proof: bytes = b""
    """Proves that the node holds its two X25519 keys (`exchange_proofs.py`). Empty if signed by 0.1.0."""
    renewal: Renewal | None = None
    """Set if an admin has renewed an earlier certificate of the node. Both have the same serial number."""

    @property
    def proven(self) -> bool:
        """Whether `proof` shows that the node holds its WireGuard and CURVE keys."""
        return is_valid_proof(self.proof, self.document.mesh, self.key, self.wireguard, self.curve)


class Countersignature(Struct, frozen=True):
    """Admits a node whose certificate is from an invite. A peer signs it if the invite has a use left."""

    document: Document
    certificate: bytes
    """Hash of the node certificate."""
    by: bytes
    """Hash of the countersigner's *credential*: the countersignature or certificate that admitted it."""
    at: int
    """In seconds since 1970."""


Certificate = AdminCertificate | InviteCertificate | NodeCertificate | Countersignature


def new_admin(root_seed: Secret, admin: NodeKey, serial: int, grant: Grant) -> Document:
    root = node_key(root_seed)
    fields = {"root": encode(root), "key": encode(admin), "serial": serial, **_grant_fields(grant)}
    return seal(Kind.ADMIN, mesh_id(root), fields, root_seed)


def new_invite(
    admin: Document,
    admin_seed: Secret,
    key: NodeKey,
    serial: int,
    uses: int,
    deadline: int,
    grant: Grant,
    term: int = 0,
    ends: int | None = None,
    is_for_guests: bool = False,
) -> Document:
    """Sign an invite under the certificate `admin`. `InviteCertificate` explains the other arguments."""
    fields = {"issuer": encode(admin.hash), "key": encode(key), "serial": serial, "uses": uses, "deadline": deadline}
    if term:
        fields["term"] = term
    if ends is not None:
        fields["ends"] = ends
    if is_for_guests:
        fields["guest"] = True
    return seal(Kind.INVITE, admin.mesh, {**fields, **_grant_fields(grant)}, admin_seed)


def renewed_at(certificate: NodeCertificate) -> int:
    """When an admin renewed this certificate, in Unix seconds; 0 if it is not a renewal."""
    return certificate.renewal.at if certificate.renewal is not None else 0


def certify_node(
    issuer: Document,
    seed: Secret,
    key: NodeKey,
    wireguard: bytes,
    curve: bytes,
    serial: int,
    grant: Grant,
    proof: bytes = b"",
    renewal: Renewal | None = None,
) -> Document:
    """Sign a node certificate. `seed` is the invite's or the admin's secret key. `proof` is from `prove_keys`."""
    fields: dict[str, object] = {"issuer": encode(issuer.hash), "key": encode(key), "wireguard": encode(wireguard)}
    fields |= {"curve": encode(curve), "serial": serial, **_grant_fields(grant)}
    if proof:
        # The wire format splits the proof into four key-sized pieces.
        fields["proof"] = [encode(proof[at : at + KEY_BYTES]) for at in range(0, PROOF_BYTES, KEY_BYTES)]
    if renewal is not None:
        fields["renewed"] = renewal.at
        if renewal.host:
            fields |= {"invite": encode(renewal.invite), "host": encode(renewal.host)}
        if renewal.joined_as_guest:
            fields["guest"] = True
        if (former := renewal.former) is not None:
            fields |= {"former": encode(former.wireguard), "formerPort": former.port, "formerUntil": former.until}
    return seal(Kind.NODE, issuer.mesh, fields, seed)


def new_countersignature(certificate: Document, by: bytes, at: int, seed: Secret) -> Document:
    """Admit a node. `by` is the hash of the countersigner's credential, and `seed` its signing key."""
    fields = {"certificate": encode(certificate.hash), "by": encode(by), "at": at}
    return seal(Kind.COUNTERSIGNATURE, certificate.mesh, fields, seed)


def _read_proof(fields: Fields) -> bytes:
    """Empty if the proof is malformed: such a certificate may be stored, and members must agree."""
    try:
        pieces = fields.texts("proof", max_items=PROOF_BYTES // KEY_BYTES, max_bytes=2 * KEY_BYTES)
        return b"".join(map(from_base64, pieces))
    except RemoteError, ValueError:
        return b""


def _read_renewal(fields: Fields) -> Renewal | None:
    """None if absent or malformed: such a certificate may be stored, and members must agree."""
    try:
        at = fields.integer("renewed", 0, MAX_TIME)
        former = _read_former(fields)
        if "host" not in fields:
            return Renewal(at, former=former)
        return Renewal(
            at,
            invite=fields.digest("invite"),
            host=fields.octets("host", KEY_BYTES),
            former=former,
            joined_as_guest=_read_guest(fields),
        )
    except RemoteError:
        return None


def _read_end(value: object) -> int | None:
    """None if absent or malformed: such an invitation may be stored, and members must agree."""
    return value if type(value) is int and 0 <= value <= MAX_END else None


def _read_guest(fields: Fields) -> bool:
    """False if absent or malformed: such a certificate may be stored, and members must agree."""
    return fields.unchecked("guest") is True


def _read_former(fields: Fields) -> FormerKey | None:
    if "former" not in fields:
        return None
    port = fields.integer("formerPort", 0, 65535, default=0)
    until = fields.integer("formerUntil", 0, MAX_TIME)
    return FormerKey(fields.exchange_key("former"), port, until)


def read_certificate(document: Document, fields: Fields | None = None) -> Certificate:
    """Parse a certificate without verifying it. `fields` are those of the document, if they were parsed already.

    Raises `RemoteError`.
    """
    fields = fields or document.fields()
    match document.kind:
        case Kind.ADMIN:
            root = bytes(fields.signer("root"))
            key = fields.signer("key")
            serial = fields.integer("serial", 0, MAX_SERIAL)
            return AdminCertificate(document, root, key, serial, _read_grant(fields))
        case Kind.INVITE:
            return InviteCertificate(
                document,
                issuer=fields.digest("issuer"),
                key=fields.signer("key"),
                serial=fields.integer("serial", 0, MAX_SERIAL),
                deadline=fields.integer("deadline", 0, MAX_TIME),
                uses=fields.integer("uses", 1, MAX_USES),
                grant=_read_grant(fields),
                term=fields.integer("term", 0, MAX_TIME, default=0),
                ends=_read_end(fields.unchecked("ends")),
                is_for_guests=_read_guest(fields),
            )
        case Kind.NODE:
            return NodeCertificate(
                document,
                issuer=fields.digest("issuer"),
                key=fields.signer("key"),
                wireguard=fields.exchange_key("wireguard"),
                curve=fields.exchange_key("curve"),
                serial=fields.integer("serial", 0, MAX_SERIAL),
                grant=_read_grant(fields),
                proof=_read_proof(fields),
                renewal=_read_renewal(fields),
            )
        case Kind.COUNTERSIGNATURE:
            certificate = fields.digest("certificate")
            by = fields.digest("by")
            return Countersignature(document, certificate, by, at=fields.integer("at", 0, MAX_TIME))
        case _:
            raise RemoteError("malformed", f"a {document.kind.value} where a certificate belongs")
