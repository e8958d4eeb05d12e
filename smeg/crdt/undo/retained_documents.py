"""Selects the documents signed by an admin that stay valid when it is removed. The removal lists them by hash.

That list has a size limit, and an admin must not be able to block its removal by signing many documents. So the
documents are ranked, and those that do not fit become invalid.
"""

from collections.abc import Iterable, Iterator
from enum import IntEnum
from math import inf

from smeg.crdt.inventory import Inventory
from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES, CertifiedNode
from smeg.documents.removes import AdminChange, AdminDocument, Confirmation, InviteRevocation, NodeEviction, SettingPart
from smeg.model.settings import tags
from smeg.model.settings.restrictions import holder_in
from smeg.model.settings.setting_kinds import Importance, kind_of_setting


class _Rank(IntEnum):
    """A lower rank is retained first."""

    OWN_CERTIFICATE = 0
    """The node that signs the removal needs it."""
    WHOLE_MESH = 1
    """Changes of admins, lists that confirm members as legitimate, and settings such as the access rules."""
    REVOCATION = 2
    """Evicts a known node or a device, or closes an invite that may outlast the admin."""
    CERTIFICATE = 3
    OTHER = 4
    UNUSED_INVITE = 5
    """Concerns an invite without users, which becomes invalid with its admin anyway."""


_SETTING_RANKS = {Importance.WHOLE_MESH: _Rank.WHOLE_MESH, Importance.REVOCATION: _Rank.REVOCATION}


def documents_in_use(
    inventory: Inventory,
    own: NodeKey,
    certificates: frozenset[bytes],
    memberships: Iterable[CertifiedNode],
    until: float = inf,
) -> list[bytes]:
    """The hashes of all documents in use that were signed under these admin certificates no later than `until`, sorted
    by rank and then by age. Of a change that only another admin's copy holds, no more than the prefix is known."""
    ranker = _Ranker(inventory, certificates, until)
    ranked = sorted((*ranker.node_certificates(memberships, own), *ranker.admin_documents()))
    whole = {digest[:PREFIX_BYTES] for *_, digest in ranked if len(digest) > PREFIX_BYTES}
    return list(dict.fromkeys(digest for *_, digest in ranked if digest not in whole))


def current_certificates(inventory: Inventory) -> Iterator[CertifiedNode]:
    return (each.member.certified for each in inventory.nodes.values() if not each.state.is_departed)


class _Ranker:
    """Lists the rank, the signing time and the hash of each document of the removed admin."""

    def __init__(self, inventory: Inventory, certificates: frozenset[bytes], until: float) -> None:
        self._settings = inventory.facts.settings
        self._certificates = certificates
        self._until = until
        authority = inventory.authority
        self._known_nodes = {each.node for each in authority.credentials.values()}
        used = {each.joined_with for each in authority.credentials.values() if each.joined_with is not None}
        invites = ((key, each) for key, each in authority.issuers.items() if isinstance(each, InviteCertificate))
        of_other_admins = {key for key, each in invites if each.issuer not in certificates}
        self._surviving_invites = used | of_other_admins
        # An invitation setting holds the tags that an invite gives to its users.
        self._settings_of_used_invites = set(map(tags.invitation_setting_name, used))

    def node_certificates(
        self, memberships: Iterable[CertifiedNode], own: NodeKey
    ) -> Iterator[tuple[_Rank, int, bytes]]:
        """The `serial` of a certificate is the time at which its node joined."""
        for certified in memberships:
            rank = _Rank.OWN_CERTIFICATE if certified.node == own else _Rank.CERTIFICATE
            for each in certified.with_ancestors():
                if each.admin in self._certificates and each.serial <= self._until:
                    yield rank, each.serial, each.admin_signed_hash

    def admin_documents(self) -> Iterator[tuple[_Rank, int, bytes]]:
        """A mesh-wide setting is split into `SettingPart`s. A re-signed copy of one has the time of its original."""
        for document in self._settings.documents.values():
            signed_at = document.original_at if isinstance(document, SettingPart) else document.at
            if document.by in self._certificates and signed_at <= self._until:
                yield self._rank(document), signed_at, document.hash
        # Some setting changes survive only as copies that other admins have re-signed.
        for part in self._settings.parts_with_prefix(""):
            original = part.causal_context.original if part.causal_context is not None else None
            if original is not None and original.by in self._certificates and original.at <= self._until:
                yield self._rank(part), original.at, original.hash

    def _rank(self, document: AdminDocument) -> _Rank:
        match document:
            case AdminChange() | Confirmation():
                return _Rank.WHOLE_MESH
            case SettingPart(setting=name):
                if tags.is_invitation_setting(name) and name not in self._settings_of_used_invites:
                    return _Rank.UNUSED_INVITE
                holder = holder_in(name)  # Whose access the setting limits: a node's, or that of an invite's users.
                if holder and not holder.node and holder.invite not in self._surviving_invites:
                    return _Rank.UNUSED_INVITE
                kind = kind_of_setting(name)
                if kind is not None:
                    return _SETTING_RANKS.get(kind.importance, _Rank.OTHER)
            case InviteRevocation():
                return _Rank.REVOCATION if document.invite in self._surviving_invites else _Rank.UNUSED_INVITE
            case NodeEviction() if document.subject in self._known_nodes:
                return _Rank.REVOCATION
        return _Rank.OTHER
