"""Removes: signed documents that end a membership, and other documents of admins that have the same form.

| Type | What it says | The key under which replicas keep it |
|---|---|---|
| `Leave` | A node leaves. | that of the node |
| `Eviction` | An admin evicts a node. | that of the node |
| `LastingEviction` | The same, and no later eviction replaces it. | `lasting_eviction_key` |
| `InviteEnd` | Nobody can join with an invitation any more. | `lasting_eviction_key` |
| `AdminChange` | A node becomes an admin, or is one no longer. | `admin_change_key` |
| `Confirmation` | These members stay, whatever others do with their invitations. | `confirmation_key` |
| `SettingPart` | A part of a setting for the whole mesh (`signed_settings`). | `lasting_eviction_key` |
| a list of the history | These entries belong to the history of the mesh. | `history_list_key` |

Release 1 knows the first two. To it, the others evict nodes that do not exist: it keeps them and passes them on. A list
of the history has the type `Eviction`, because only its key tells what it is.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from hashlib import blake2b
from typing import Any

from smeg.documents.certificates import MAX_SERIAL, MAX_TIME
from smeg.documents.keys import NodeKey, Secret, node_key
from smeg.documents.records import MAX_ADMITTED, MAX_COUNTER, MAX_PARTS, NOTHING, PREFIX_BYTES, CertifiedNode
from smeg.documents.signing import MAX_DOCUMENT, Document, Fields, Kind, encode, seal
from smeg.errors import RemoteError

MAX_SETTING = 120
"""characters of a setting's name."""


class Action(StrEnum):
    LEAVE = "leave"
    EVICT = "evict"


@dataclass(frozen=True, slots=True, kw_only=True)
class Remove:
    document: Document = field(repr=False)
    node: NodeKey
    """The key under which replicas keep it."""
    serial: int
    """The serial number of the certificate that it ends. All earlier certificates end, too."""
    at: int = 0
    """When it was signed, in seconds since 1970; 0 if that is not known, as in release 1."""

    @property
    def hash(self) -> bytes:
        return self.document.hash

    @property
    def raw(self) -> bytes:
        return self.document.raw

    @property
    def order(self) -> tuple[int, int, bytes]:
        """Of two leaves, or two documents of admins, under one key, the bigger one counts. It is the one for the later
        certificate, then the later leave, then the one with the lower hash."""
        return self.serial, 0, bytes(255 - octet for octet in self.hash)

    def covers(self, serial: int, counter: int) -> bool:
        """Whether this ends a record with the counter `counter` under the certificate with the serial number
        `serial`."""
        return serial <= self.serial

    def ends_invite(self, invite: bytes | None) -> bool:
        """Whether this ends memberships by this invite, whatever their serial numbers."""
        return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Leave(Remove):
    counter: int
    """The counter of the node, above that of its last record."""

    @property
    def order(self) -> tuple[int, int, bytes]:
        return self.serial, self.counter, bytes(255 - octet for octet in self.hash)

    def covers(self, serial: int, counter: int) -> bool:
        return serial < self.serial or (serial == self.serial and counter <= self.counter)


@dataclass(frozen=True, slots=True, kw_only=True)
class Eviction(Remove):
    by: bytes
    """Hash of the certificate of the admin that signed it."""
    admitted: frozenset[bytes]
    """The first 8 bytes of the keys of nodes that stay, although the evicted node had countersigned them."""
    invite: bytes = b""
    """Hash of the invite by which the node was a member; empty if there was none."""
    closed: bool = False
    """Whether `admitted` also lists all other nodes that may stay by that invite. Release 1 ignores this."""
    evicted: NodeKey
    """The node that it is about."""

    @property
    def lasts(self) -> bool:
        """Whether it has a key of its own, so that no later eviction of the node replaces it."""
        return self.evicted != self.node

    @property
    def order(self) -> tuple[int, int, bytes]:
        # Nothing else that an admin may sign under such a key can replace the document that belongs there.
        owns_key = isinstance(self, AdminChange) or self.lasts
        return self.serial + owns_key * (MAX_SERIAL + 1), 0, bytes(255 - octet for octet in self.hash)

    def expected_key(self, signer: bytes) -> NodeKey:
        """The key under which it has to be kept. `signer` is the key of the admin that signed it."""
        return self.node

    def shuts_out(self, certified: CertifiedNode) -> bool:
        """Whether this ends the invite by which a node came in, and does not list the node as staying."""
        return (
            self.closed
            and self.ends_invite(certified.invite)
            and certified.node != self.evicted
            and certified.node[:PREFIX_BYTES] not in self.admitted
        )

    def ends_invite(self, invite: bytes | None) -> bool:
        # A node may have got several certificates at once.
        return invite is not None and invite == self.invite


@dataclass(frozen=True, slots=True, kw_only=True)
class LastingEviction(Eviction):
    def expected_key(self, signer: bytes) -> NodeKey:
        return lasting_eviction_key(self.evicted, self.invite, signer)


@dataclass(frozen=True, slots=True, kw_only=True)
class InviteEnd(LastingEviction):
    """An admin has cancelled an invitation, or it has expired. `admitted` lists the nodes that have joined with it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SettingPart(LastingEviction):
    """A setting for the whole mesh, or a part of a long one. `serial` is its version."""

    setting: str
    value: bytes = field(repr=False)
    part: int
    parts: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AdminChange(Eviction):
    """`admitted` has the first 8 bytes of the hashes of documents by a removed admin that stay valid."""

    admin: bytes = field(repr=False)
    """The signed certificate of the admin that it is about."""
    appoints: bool
    """Whether it appoints the admin. Otherwise it removes the admin."""
    part: int
    parts: int
    """The number of this document, from 0 on, and how many documents the admin change has. They count only together."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Confirmation(Eviction):
    """`admitted` lists members that an admin has confirmed."""

    part: int
    """The number of this list, from 1 on."""

    def expected_key(self, signer: bytes) -> NodeKey:
        return confirmation_key(signer, self.part)


def key_prefixes(nodes: Iterable[NodeKey]) -> frozenset[bytes]:
    """The first bytes of these keys, by which an eviction lists the nodes that stay."""
    return frozenset(node[:PREFIX_BYTES] for node in nodes)


def seal_leave(mesh: str, node: NodeKey, serial: int, counter: int, seed: Secret, at: int = 0) -> Document:
    """`at` is in seconds since 1970."""
    fields = {"node": encode(node), "serial": serial, "action": Action.LEAVE.value, "counter": counter}
    fields |= {"at": at} if at else {}
    return seal(Kind.REMOVE, mesh, fields, seed)


def seal_evict(
    mesh: str,
    node: NodeKey,
    serial: int,
    admin: Document,
    seed: Secret,
    admitted: frozenset[bytes],
    reason: str,
    invite: bytes | None = None,
    closed: bool = False,
    more: Mapping[str, object] = NOTHING,
) -> Document:
    """`admitted` has the first 8 bytes of node keys, at most `MAX_ADMITTED`. `invite` is the hash of the node's own
    invite.

    If `closed` is set, no other nodes stay by that invite.
    """
    fields: dict[str, object] = {
        **more,
        "node": encode(node),
        "serial": serial,
        "action": Action.EVICT.value,
        "by": encode(admin.hash),
        "admitted": encode(b"".join(sorted(admitted))),
        "reason": reason,
    }
    if invite is not None:
        fields["invite"] = encode(invite)
        if closed:
            fields["closed"] = True
    return seal(Kind.REMOVE, mesh, fields, seed)


def read_remove(document: Document, fields: Fields | None = None) -> Leave | Eviction:
    """Parse a remove. `fields` are those of the document, if they were parsed already. Raises `RemoteError`."""
    fields = fields or document.fields()
    try:
        action = Action(fields.text("action", 10))
    except ValueError as error:
        raise RemoteError("malformed", f"the removal cannot be read: {error}") from error
    common: dict[str, Any] = {
        "document": document,
        "node": fields.signer("node"),
        "serial": fields.integer("serial", 0, MAX_SERIAL),
        "at": fields.integer("at", 0, MAX_TIME, 0),
    }
    if action is Action.LEAVE:
        return Leave(**common, counter=fields.integer("counter", 1, MAX_COUNTER))
    return _read_eviction(common, fields)


def _read_eviction(common: dict[str, Any], fields: Fields) -> Eviction:
    blob = fields.blob("admitted", MAX_ADMITTED * PREFIX_BYTES)
    invite, node = fields.optional_digest("invite"), common["node"]
    evicted = fields.signer("evicted") if fields.some(["evicted"]) else node
    common |= {
        "by": fields.digest("by"),
        "admitted": frozenset(blob[at : at + PREFIX_BYTES] for at in range(0, len(blob), PREFIX_BYTES)),
        "invite": invite,
        "closed": fields.flag("closed"),
        "evicted": evicted,
    }
    admin, appoints = fields.blob("admin", MAX_DOCUMENT), fields.flag("appoints")
    part, parts = fields.integer("part", 0, MAX_PARTS - 1, 0), fields.integer("parts", 1, MAX_PARTS, 1)
    confirms = fields.integer("confirms", 0, MAX_PARTS, 0)
    if admin:
        return AdminChange(**common, admin=admin, appoints=appoints, part=part, parts=parts)
    if confirms:
        return Confirmation(**common, part=confirms)
    if evicted == node:
        return Eviction(**common)
    try:
        setting, value = fields.text("setting", MAX_SETTING, ""), fields.blob("value", MAX_DOCUMENT)
    except RemoteError:
        # Release 2 does not know these fields and accepts the document. Members must agree.
        setting, value = "", b""
    if setting and evicted == setting_key(setting, common["serial"], part):
        return SettingPart(**common, setting=setting, value=value, part=part, parts=parts)
    return InviteEnd(**common) if invite and evicted == cancellation_key(invite) else LastingEviction(**common)


# Keys of nodes that do not exist. Release 1 accepts them. Anybody can compute their secret keys, which are of no use.


def lasting_eviction_key(node: NodeKey, invite: bytes, by: bytes) -> NodeKey:
    """The key under which an admin keeps a lasting eviction. `invite` is the hash of the one by which the node had come
    in, or empty."""
    return _key("smeg-evict", node + by + invite)


def cancellation_key(invite: bytes) -> NodeKey:
    """The node that the end of an invitation evicts."""
    return _key("smeg-cancel", invite)


def setting_key(setting: str, version: int, part: int) -> NodeKey:
    """The node that a part of a setting evicts. Each version leaves the parts of the one before in place."""
    return _key("smeg-setting", bytes([version % 2, part]) + setting.encode())


def confirmation_key(by: bytes, part: int) -> NodeKey:
    """The key under which an admin keeps a list of confirmed members."""
    return _key("smeg-confirm", by + bytes([part]))


def history_list_key(by: bytes, part: int) -> NodeKey:
    """The key under which an admin keeps a list of entries of the history."""
    return _key("smeg-history", by + bytes([part]))


def admin_change_key(admin: bytes, by: bytes, appoints: bool, part: int | None = None) -> NodeKey:
    """The key under which an admin change is kept. There is one for each pair of admins, so no admin can replace what
    another has signed."""
    return _key("smeg-ruling", admin + by + bytes([appoints] if part is None else [appoints, part]))


def _key(purpose: str, about: bytes) -> NodeKey:
    return node_key(Secret(blake2b(about, digest_size=32, person=purpose.encode()).digest()))
