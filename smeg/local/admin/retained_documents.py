"""The documents of an admin that stay valid when it is removed. The removal lists them, and has limited room.

An admin must not be able to prevent its removal by signing a lot. So the documents are ranked, and if there is no room
for all of them, the last ones become void.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import IntEnum

from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_LIST_ENTRIES, MAX_PARTS, PREFIX_BYTES
from smeg.documents.removes import AdminChange, AdminDocument, Confirmation, InviteEnd, NodeEviction, SettingPart
from smeg.local.directory import MemberDirectory
from smeg.model.settings import tags
from smeg.model.settings.setting_kinds import Importance, kind_of_setting

MAX_STILL_VALID = MAX_PARTS * MAX_LIST_ENTRIES
"""The most documents of a removed admin that can stay valid."""


class _Rank(IntEnum):
    OWN_CERTIFICATE = 0
    """The node that signs the removal needs it."""
    WHOLE_MESH = 1
    """Admin changes, confirmations, and settings such as the rules."""
    REVOCATION = 2
    """It keeps a known node or a device out, or ends a token that may outlast the admin."""
    CERTIFICATE = 3
    OTHER = 4
    UNUSED_TOKEN = 5
    """It is about a token without users, which ends with its admin anyway."""


_RANKS = {
    Importance.WHOLE_MESH: _Rank.WHOLE_MESH,
    Importance.REVOCATION: _Rank.REVOCATION,
    Importance.OTHER: _Rank.OTHER,
}


def documents_in_use(directory: MemberDirectory, certificates: frozenset[bytes], until: float) -> list[bytes]:
    """The hash prefixes of all documents that are in use, and were signed under these admin certificates no later than
    `until`. The most needed come first, and of those with one rank the oldest."""
    ranked = [
        (_Rank.OWN_CERTIFICATE if key == directory.own else _Rank.CERTIFICATE, each.serial, each.signed_by_admin)
        for key, member in directory.all_members().items()
        for each in member.certified.with_ancestors()
        if each.admin in certificates and each.serial <= until
    ]
    nodes, used = directory.ever_joined(), directory.users_by_invite().keys()
    invites = ((key, each) for key, each in directory.issuers.items() if isinstance(each, InviteCertificate))
    lasting = used | {key for key, each in invites if each.issuer not in certificates}
    used_tags = set(map(tags.of_invitation, used))
    for document in directory.facts.settings.documents.values():
        made_at = document.made_at if isinstance(document, SettingPart) else document.at
        if document.by in certificates and made_at <= until:
            ranked.append((_rank(document, nodes, lasting, used_tags), made_at, document.hash))
    # Of some changes of settings only copies are left.
    for part in directory.documents(SettingPart):
        original = part.causal_context.original if part.causal_context is not None else None
        if original is not None and original.by in certificates and original.at <= until:
            ranked.append((_rank(part, nodes, lasting, used_tags), original.at, original.hash))
    return list(dict.fromkeys(digest[:PREFIX_BYTES] for *_, digest in sorted(ranked)))


def _rank(
    document: AdminDocument, nodes: Collection[NodeKey], lasting: Collection[bytes], used_tags: Collection[str]
) -> _Rank:
    """`nodes` are all known nodes, `lasting` the invitations that may outlast the admin, and `used_tags` the names of
    the settings of used invitations."""
    match document:
        case AdminChange() | Confirmation():
            return _Rank.WHOLE_MESH
        case SettingPart() if tags.is_of_invitation(document.setting) and document.setting not in used_tags:
            return _Rank.UNUSED_TOKEN
        case SettingPart() if (kind := kind_of_setting(document.setting)) is not None:
            return _RANKS[kind.importance]
        case InviteEnd():
            return _Rank.REVOCATION if document.invite in lasting else _Rank.UNUSED_TOKEN
        case NodeEviction() if document.subject in nodes:
            return _Rank.REVOCATION
    return _Rank.OTHER
