"""Defines and parses leaves, evictions, and everything else that admins sign. All have the wire kind `remove`.

| Type | What it says | Its key in the replica |
|---|---|---|
| `Leave` | A node leaves. | that of the node |
| `NodeEviction` | An admin evicts a node. | that of the node |
| `PermanentEviction` | A permanent copy, which no later eviction replaces. | `per_admin_key` |
| `InviteRevocation` | An invitation is cancelled or has expired. | `per_admin_key` |
| `ExpiredTokens` | Of an admin's expired invitations, only these still have users. | `per_admin_key` |
| `AdminChange` | A node becomes an admin, or is one no longer. | `admin_change_key` |
| `Confirmation` | These members stay even if their invitations were used too often. | `confirmation_key` |
| `SettingPart` | A part of a setting for the whole mesh (`signed_settings`). | `per_admin_key` |
| `ForgottenRecords` | The nodes of these records are offline, and no longer members. | `per_admin_key` |
| `HistoryList` | These entries belong to the audit log of the mesh. | `history_list_key` |

They share one stored format, so a member stores and forwards even a type that it does not know: it reads it as the
eviction of a node that does not exist (`remove_keys.py`). `admin_documents.py` signs them.
A join token is the text form of one invitation.

A new type needs a class here, a case in `_typed_by_subject`, a key in `remove_keys.py`, and a function that signs it.
Replicas then store it without further changes, and the other actors find it in `MeshFacts.settings.documents`.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import Any

from msgspec import Struct

from smeg.documents import remove_keys
from smeg.documents.certificates import MAX_SERIAL, MAX_TIME, InviteCertificate
from smeg.documents.keyed_hashes import KeyedHashes
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_COUNTER, MAX_LIST_ENTRIES, MAX_PARTS, PREFIX_BYTES, CertifiedNode
from smeg.documents.signing import MAX_DOCUMENT, MAX_REMOVE, Document, Fields, lower_hash_wins, parse
from smeg.documents.token_summary import PERIOD_SECONDS, TokenSummary, read_token_summary
from smeg.documents.version_vectors import CausalContext, read_causal_context
from smeg.errors import RemoteError
from smeg.util.replacing import replace

MAX_SETTING_NAME_LENGTH = 120
MAX_EVICTION_REASON = 4096
"""In bytes. A longer reason is not shown, but the eviction is still valid."""


class Action(StrEnum):
    LEAVE = "leave"
    EVICT = "evict"


class Remove(Struct, frozen=True, kw_only=True):
    """A signed, versioned entry under one key. Most remove nothing: the names mirror the released wire format."""

    document: Document
    node: NodeKey
    """The storage key. Only in a leave or a plain eviction is it a real node's key, after which it is named."""
    serial: int
    """In leaves and evictions, the highest certificate serial number that is revoked. Otherwise a version."""
    at: int = 0
    """When it was signed, in seconds since 1970; 0 if the document does not say."""

    @property
    def hash(self) -> bytes:
        return self.document.hash

    @property
    def raw(self) -> bytes:
        return self.document.raw


class Leave(Remove, frozen=True, kw_only=True):
    counter: int
    """The counter of the node, above that of its last record."""

    @property
    def order(self) -> tuple[int, int, bytes]:
        """Of two leaves of one node, the one with the greater order wins."""
        return self.serial, self.counter, lower_hash_wins(self.hash)

    def covers(self, serial: int, counter: int) -> bool:
        """Whether this leave supersedes a record with this counter, under the certificate with this serial number."""
        return serial < self.serial or (serial == self.serial and counter <= self.counter)


class AdminDocument(Remove, frozen=True, kw_only=True):
    by: bytes
    """Hash of the certificate of the admin that signed it."""
    subject: NodeKey
    """The evicted node. In all other documents, a derived key that no node has."""
    token: TokenSummary | None = None
    """If the document is about one join token: that token, with which the document is garbage-collected."""

    @property
    def order(self) -> tuple[int, int, bytes]:
        """Of two documents under one key, the one with the greater order wins."""
        # Admin changes and documents under a `per_admin_key` rank higher, so that evicting their key cannot erase them.
        outranks_evictions = isinstance(self, AdminChange) or self.subject != self.node
        return int(outranks_evictions), self.serial, lower_hash_wins(self.hash)

    def expected_key(self, signer: bytes) -> NodeKey:
        """The storage key that it must have. `signer` is the public key of the admin that signed it."""
        return self.node if self.subject == self.node else remove_keys.per_admin_key(self.subject, b"", signer)


class Revocation(AdminDocument, frozen=True, kw_only=True):
    """An eviction or an `InviteRevocation`. Both revoke an invitation, and list the nodes that stay nevertheless."""

    invite: bytes
    """Hash of the invitation. Empty if an evicted node had joined without one."""
    staying: frozenset[bytes]
    """Key prefixes of the nodes that stay, although they used that invitation or the evicted node admitted them."""
    closed: bool
    """Whether all other users of the invitation lose their membership."""

    def expected_key(self, signer: bytes) -> NodeKey:
        return self.node if self.subject == self.node else remove_keys.per_admin_key(self.subject, self.invite, signer)

    def keeps(self, node: NodeKey) -> bool:
        return node[:PREFIX_BYTES] in self.staying

    def excludes(self, certified: CertifiedNode) -> bool:
        """Whether this revokes another node's invitation without listing that node as staying."""
        is_other_user = certified.invite == self.invite and certified.node != self.subject
        return self.closed and is_other_user and not self.keeps(certified.node)


class NodeEviction(Revocation, frozen=True, kw_only=True):
    @property
    def reason(self) -> str:
        """The reason that the admin gave. Empty if it is not printable here: the eviction is valid anyway."""
        try:
            return self.document.fields().text("reason", MAX_EVICTION_REASON, default="")
        except RemoteError:
            return ""

    def revokes(self, certified: CertifiedNode) -> bool:
        """Whether this revokes a certificate of the evicted node. A node can issue itself several with one invitation,
        so all of those are revoked, whatever their serial numbers."""
        return certified.serial <= self.serial or certified.joined_with == self.invite


class PermanentEviction(NodeEviction, frozen=True, kw_only=True):
    """A permanent copy of an eviction, under a derived key. The key of a node holds only its latest eviction."""


class InviteRevocation(Revocation, frozen=True, kw_only=True):
    """An admin has cancelled an invitation, or closed it after its expiry."""


class ExpiredTokens(AdminDocument, frozen=True, kw_only=True):
    """Lists the expired tokens that still have users, of those issued under `by` with a deadline in one `period`."""

    before: int
    """The time up to which the tokens have expired, in seconds since 1970."""
    in_use: frozenset[bytes]
    """The first 8 bytes of the hashes of the invitations."""

    @property
    def period(self) -> int:
        """The number of the interval of `PERIOD_SECONDS` since 1970 in which the deadlines lie."""
        return period_ending_at(self.before)


class SettingPart(AdminDocument, frozen=True, kw_only=True):
    setting: str
    value: bytes
    part: int
    parts: int
    causal_context: CausalContext | None = None
    """None if signed by 1.2.0."""

    def __hash__(self) -> int:
        # `causal_context` is not hashable.
        return hash(self.document)

    @property
    def original_at(self) -> int:
        """When the admin made the change. For a re-signed copy, this is the time of the original."""
        original = self.causal_context.original if self.causal_context is not None else None
        return original.at if original is not None else self.at


class Undoing(Struct, frozen=True):
    """Says that the removal of an admin also undoes its changes."""

    admin: NodeKey
    since: int
    """In seconds since 1970."""
    is_recovery: bool = False
    """Whether the root key has signed it, for `smeg-cli recover`."""


class AdminChange(AdminDocument, frozen=True, kw_only=True):
    admin: bytes
    """The signed certificate of the admin that it is about."""
    appoints: bool
    """Whether it appoints the admin. Otherwise it removes the admin."""
    still_valid: frozenset[bytes]
    """The first 8 bytes of the hashes of the removed admin's documents that stay valid."""
    part: int
    """The number of this document, starting at 0."""
    parts: int
    """The number of documents of the admin change. They are valid only together."""
    keyed_hashes: KeyedHashes | None = None
    """Of the documents in `still_valid`. None if signed by 2.0.0 or earlier."""
    undoing: Undoing | None = None

    def retains(self, document: bytes) -> bool:
        """Whether the removed admin's document with this hash stays valid."""
        is_listed = document[:PREFIX_BYTES] in self.still_valid
        return is_listed and (self.keyed_hashes is None or document in self.keyed_hashes)

    @property
    def is_recovery(self) -> bool:
        return self.undoing is not None and self.undoing.is_recovery


class Confirmation(AdminDocument, frozen=True, kw_only=True):
    members: frozenset[bytes]
    """The first 8 bytes of the keys of the confirmed members."""
    part: int
    """The number of this list, starting at 1."""

    def expected_key(self, signer: bytes) -> NodeKey:
        return remove_keys.confirmation_key(signer, self.part)


class ForgottenRecords(AdminDocument, frozen=True, kw_only=True):
    records: frozenset[bytes]
    """The first 8 bytes of the hashes of the records."""


class HistoryList(AdminDocument, frozen=True, kw_only=True):
    entries: frozenset[bytes]
    """Ids of audit log entries, 8 bytes each."""


def period_ending_at(time: int) -> int:
    return (time - 1) // PERIOD_SECONDS


def key_prefixes(nodes: Iterable[NodeKey]) -> frozenset[bytes]:
    return frozenset(node[:PREFIX_BYTES] for node in nodes)


def is_expiry(revocation: Revocation, invite: InviteCertificate) -> bool:
    """Whether the invitation had already expired when it was revoked."""
    return isinstance(revocation, InviteRevocation) and revocation.at >= invite.deadline


def read_remove(document: Document, fields: Fields | None = None) -> Leave | AdminDocument:
    """Parse a leave or an admin document, reusing its `fields` if they were parsed already. Raises `RemoteError`.

    A `HistoryList` is returned as a `NodeEviction`, since only its signer's key tells them apart, and the document
    lacks that key. Call `recognise_history_list` once the admin's certificate is verified.
    """
    fields = fields or document.fields()
    try:
        action = Action(fields.text("action", 10))
    except ValueError as error:
        raise RemoteError("malformed", f"the removal cannot be read: {error}") from error
    if action is Action.LEAVE:
        return Leave(**_remove_attributes(document, fields), counter=fields.integer("counter", 1, MAX_COUNTER))
    return _with_real_type(read_as_eviction(document, fields), fields)


def read_as_eviction(document: Document, fields: Fields | None = None) -> NodeEviction:
    """Parse any admin document as an eviction, as a release that lacks its type does. Raises `RemoteError`."""
    fields = fields or document.fields()
    common = _remove_attributes(document, fields)
    listed = fields.blob("admitted", MAX_LIST_ENTRIES * PREFIX_BYTES)
    # Only a document under a `per_admin_key` names its subject. Any other is about its own storage key.
    subject = fields.signer("evicted") if "evicted" in fields else common["node"]
    eviction_type = NodeEviction if subject == common["node"] else PermanentEviction
    return eviction_type(
        **common,
        by=fields.digest("by"),
        subject=subject,
        invite=fields.optional_digest("invite"),
        staying=frozenset(listed[at : at + PREFIX_BYTES] for at in range(0, len(listed), PREFIX_BYTES)),
        closed=fields.flag("closed"),
    )


def recognise_history_list(document: AdminDocument, signer: bytes) -> AdminDocument:
    """Convert a document to a `HistoryList` if its key, derived from its `signer`, shows that it is one."""
    if type(document) is not NodeEviction or document.invite:
        return document
    is_history_list = document.node in remove_keys.history_list_keys(signer)
    return HistoryList(**_admin_attributes(document), entries=document.staying) if is_history_list else document


def _remove_attributes(document: Document, fields: Fields) -> dict[str, Any]:
    return {
        "document": document,
        "node": fields.signer("node"),
        "serial": fields.integer("serial", 0, MAX_SERIAL),
        "at": fields.integer("at", 0, MAX_TIME, default=0),
    }


def _admin_attributes(document: AdminDocument) -> dict[str, Any]:
    return {name: getattr(document, name) for name in AdminDocument.__struct_fields__}


def _with_real_type(eviction: NodeEviction, fields: Fields) -> AdminDocument:
    """Convert a document that was parsed as an eviction to its actual type, by its additional fields."""
    common = _admin_attributes(eviction)
    listed = eviction.staying
    admin = fields.blob("admin", MAX_DOCUMENT)
    appoints = fields.flag("appoints")
    part = fields.integer("part", 0, MAX_PARTS - 1, default=0)
    parts = fields.integer("parts", 1, MAX_PARTS, default=1)
    confirms = fields.integer("confirms", 0, MAX_PARTS, default=0)  # The number of a `Confirmation`, or 0.

    if admin:
        # Removed admins can sign admin changes, too. So these evict nobody, whatever their other fields say.
        common["subject"] = eviction.node
        change = AdminChange(**common, admin=admin, appoints=appoints, still_valid=listed, part=part, parts=parts)
        return change if appoints else _with_optional_fields(change, fields)
    if confirms:
        return Confirmation(**common, members=listed, part=confirms)
    if isinstance(eviction, PermanentEviction):
        return _typed_by_subject(eviction, fields, part, parts)
    return eviction


def _with_optional_fields(removal: AdminChange, fields: Fields) -> AdminChange:
    """2.0.0 ignores these fields. Members must agree on what they store, so malformed ones are ignored here, too."""
    try:
        bound = fields.blob("bound", MAX_REMOVE)
        since = fields.integer("undone", 0, MAX_TIME, default=0)
        undoing = _read_undoing(removal, since, fields.flag("recovery")) if since else None
    except RemoteError:
        return removal
    return replace(removal, keyed_hashes=KeyedHashes.unpack(bound) if bound else None, undoing=undoing)


def _read_undoing(removal: AdminChange, since: int, claims_recovery: bool) -> Undoing:
    """The storage key shows the signer: the document store checks that the two match."""
    _, certificate = parse(removal.admin)
    admin = certificate.signer("key")
    part = removal.part if removal.parts > 1 else None
    is_by_root = removal.node == remove_keys.admin_change_key(admin, certificate.signer("root"), False, part)
    return Undoing(admin, since, is_recovery=claims_recovery and is_by_root)


def _typed_by_subject(eviction: PermanentEviction, fields: Fields, part: int, parts: int) -> AdminDocument:
    """Recognise the types whose `subject` is derived from their contents. If none matches, it really is an eviction."""
    subject = eviction.subject
    invite = eviction.invite
    listed = eviction.staying
    with_token = _admin_attributes(eviction)
    with_token["token"] = read_token_summary(fields.unchecked("token"))

    if invite:
        revocation = InviteRevocation(**with_token, invite=invite, staying=listed, closed=eviction.closed)
        return revocation if subject == remove_keys.invite_revocation_subject(invite) else eviction
    if "forgets" in fields and subject == remove_keys.forgotten_records_subject(listed):
        return ForgottenRecords(**with_token, records=listed)

    try:
        setting = fields.text("setting", MAX_SETTING_NAME_LENGTH, default="")
        value = fields.blob("value", MAX_DOCUMENT)
        before = fields.integer("expired", 0, MAX_TIME, default=0)
    except RemoteError:
        # The document is still a valid eviction, and may be stored as one. Members must agree.
        return eviction
    if before and subject == remove_keys.expired_tokens_subject(eviction.by, period_ending_at(before)):
        return ExpiredTokens(**_admin_attributes(eviction), before=before, in_use=listed)
    if setting and subject == remove_keys.setting_subject(setting, eviction.serial, part):
        context = read_causal_context(fields.unchecked("lineage"), eviction.serial)
        return SettingPart(**with_token, setting=setting, value=value, part=part, parts=parts, causal_context=context)
    return eviction
