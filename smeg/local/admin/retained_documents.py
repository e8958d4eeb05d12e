"""Selects the documents signed by an admin that stay valid when it is removed. The removal lists them by hash.

That list has a size limit, and an admin must not be able to block its removal by signing many documents. So the
documents are ranked, and those that do not fit become invalid.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import IntEnum

from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_LIST_ENTRIES, MAX_PARTS, PREFIX_BYTES
from smeg.documents.removes import AdminChange, AdminDocument, Confirmation, InviteRevocation, NodeEviction, SettingPart
from smeg.local.directory import MemberDirectory
from smeg.model.settings import tags
from smeg.model.settings.setting_kinds import Importance, kind_of_setting

MAX_RETAINED = MAX_PARTS * MAX_LIST_ENTRIES


class _Rank(IntEnum):
    """A lower rank is retained first."""

    OWN_CERTIFICATE = 0
    """The node that signs the removal needs it."""
    WHOLE_MESH = 1
    """Changes of admins, confirmations of members, and settings such as the access rules."""
    REVOCATION = 2
    """Evicts a known node or a device, or closes a token that may outlast the admin."""
    CERTIFICATE = 3
    OTHER = 4
    UNUSED_TOKEN = 5
    """Concerns a token without users, which becomes invalid with its admin anyway."""


_RANKS = {
    Importance.WHOLE_MESH: _Rank.WHOLE_MESH,
    Importance.REVOCATION: _Rank.REVOCATION,
    Importance.OTHER: _Rank.OTHER,
}


def documents_in_use(directory: MemberDirectory, certificates: frozenset[bytes], until: float) -> list[bytes]:
    """The hash prefixes of all documents in use that were signed under these admin certificates no later than `until`,
    sorted by rank and then by age."""
    ranked = [
        (_Rank.OWN_CERTIFICATE if key == directory.own else _Rank.CERTIFICATE, each.serial, each.signed_by_admin)
        for key, member in directory.all_members().items()
        for each in member.certified.with_ancestors()
        if each.admin in certificates and each.serial <= until
    ]
    nodes, used = directory.all_known_nodes(), directory.users_by_invite().keys()
    invites = ((key, each) for key, each in directory.issuers.items() if isinstance(each, InviteCertificate))
    surviving_invites = used | {key for key, each in invites if each.issuer not in certificates}
    used_tags = set(map(tags.invitation_setting_name, used))
    for document in directory.facts.settings.documents.values():
        original_at = document.original_at if isinstance(document, SettingPart) else document.at
        if document.by in certificates and original_at <= until:
            ranked.append((_rank(document, nodes, surviving_invites, used_tags), original_at, document.hash))
    # Some setting changes survive only as copies that other admins have re-signed.
    for part in directory.documents(SettingPart):
        original = part.causal_context.original if part.causal_context is not None else None
        if original is not None and original.by in certificates and original.at <= until:
            ranked.append((_rank(part, nodes, surviving_invites, used_tags), original.at, original.hash))
    return list(dict.fromkeys(digest[:PREFIX_BYTES] for *_, digest in sorted(ranked)))


def _rank(
    document: AdminDocument,
    nodes: Collection[NodeKey],
    surviving_invites: Collection[bytes],
    used_tags: Collection[str],
) -> _Rank:
    """`nodes` are all known nodes, `surviving_invites` the invitations that may outlast the admin, and `used_tags` the
    names of the settings of used invitations."""
    match document:
        case AdminChange() | Confirmation():
            return _Rank.WHOLE_MESH
        case SettingPart() if tags.is_invitation_setting(document.setting) and document.setting not in used_tags:
            return _Rank.UNUSED_TOKEN
        case SettingPart() if (kind := kind_of_setting(document.setting)) is not None:
            return _RANKS[kind.importance]
        case InviteRevocation():
            return _Rank.REVOCATION if document.invite in surviving_invites else _Rank.UNUSED_TOKEN
        case NodeEviction() if document.subject in nodes:
            return _Rank.REVOCATION
    return _Rank.OTHER
