"""Lists the join tokens that a node knows, for the inventory of access.

A node has the invitations that it has issued, and all that were used. Of another admin's unused token, it has only the
settings with its tags and its limit. These suffice to cancel it. An unused token without either is unknown.
"""

from __future__ import annotations

from collections import Counter

from msgspec import Struct

from smeg import messages as m
from smeg.commands.invitations import TokenState
from smeg.documents.addresses import node_id
from smeg.documents.certificates import AdminCertificate, InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.removes import InviteRevocation, Revocation, SettingPart
from smeg.documents.tallies import INVITE_PREFIX_BYTES, uses_by_invite
from smeg.documents.token_summary import TokenSummary
from smeg.model.settings import limits, tags
from smeg.model.settings.settings_in_force import SettingsInForce
from smeg.replacing import replace

ID_LENGTH = 12


class KnownToken(Struct, frozen=True):
    hash: bytes
    invitation: InviteCertificate | None
    """None for another admin's unused token."""
    summary: TokenSummary | None
    """None if that admin's release did not publish the token's deadline."""
    tags: frozenset[str]
    ends: int | None
    """When the access of its users ends, in seconds since 1970."""
    used: int = 0
    is_void: bool = False
    """Whether the removal of its admin has invalidated it."""
    is_cancelled: bool = False
    """Whether an admin has closed it before its expiry, or has evicted one of its users."""

    @property
    def id(self) -> str:
        return token_id(self.hash)

    def state(self, wall: int) -> TokenState:
        if self.is_void or self.is_cancelled:
            return "cancelled"
        if self.invitation is not None and self.used >= self.invitation.uses:
            return "used up"
        return "expired" if self.summary is not None and self.summary.deadline < wall else "valid"


def token_id(invite: bytes) -> str:
    return node_id(NodeKey(invite))[:ID_LENGTH]


def use_counts(authority: m.AuthorityChanged) -> dict[bytes, int]:
    """For each invitation, how many nodes have ever joined with it."""
    credentials = authority.credentials.values()
    users = Counter(invite for invite, _ in {(each.joined_with, each.node) for each in credentials})
    with_collected = uses_by_invite(credentials, authority.tallies)
    return {
        key: with_collected[key[:INVITE_PREFIX_BYTES]] if issuer.grant.ephemeral else users[key]
        for key, issuer in authority.issuers.items()
    }


def known_tokens(authority: m.AuthorityChanged, settings: SettingsInForce) -> dict[bytes, KnownToken]:
    found = {}
    counts = use_counts(authority)
    for key, each in authority.issuers.items():
        if isinstance(each, InviteCertificate):
            its_tags = tags.tags_of_token(each, settings.merged_states)
            is_void = key in authority.void_invites
            found[key] = KnownToken(key, each, TokenSummary.of(each), its_tags, each.ends, counts[key], is_void)
    for document in settings.documents.values():
        if isinstance(document, SettingPart) and (invite := _invite_in(document.setting)) and invite not in found:
            found[invite] = _from_settings(invite, document, authority, settings)
    for document in settings.documents.values():
        if isinstance(document, Revocation) and (token := found.get(document.invite)) is not None:
            had_expired = token.summary is not None and document.at >= token.summary.deadline
            if not (had_expired and isinstance(document, InviteRevocation)):
                found[token.hash] = replace(token, is_cancelled=True)
    return found


def _invite_in(setting: str) -> bytes | None:
    holder = limits.holder_in(setting)
    return holder.invite if holder is not None and not holder.node else tags.invite_in(setting)


def _from_settings(
    invite: bytes, part: SettingPart, authority: m.AuthorityChanged, settings: SettingsInForce
) -> KnownToken:
    admin = authority.issuers.get(part.by)
    is_void = isinstance(admin, AdminCertificate) and admin.key != admin.root and admin not in authority.admins
    ends = limits.merged_limit(settings.merged_state(limits.Holder(invite).setting)).ends
    its_tags = tags.tags_of_invitation(invite, settings.merged_states)
    return KnownToken(invite, None, part.token, its_tags, ends, is_void=is_void)
