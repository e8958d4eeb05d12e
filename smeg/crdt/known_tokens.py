"""Lists the join tokens that a node knows, for the inventory of access.

A node has the invitations that it has issued, and all that were used. Of another admin's unused token, it has only the
settings with its tags and its restriction. These suffice to cancel it. An unused token without either is unknown.
"""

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
from smeg.model.settings import restrictions, tags
from smeg.model.settings.settings_in_force import SettingsInForce
from smeg.util.replacing import replace

ID_LENGTH = 12


class KnownToken(Struct, frozen=True):
    hash: bytes
    invitation: InviteCertificate | None
    """None for another admin's unused token."""
    summary: TokenSummary | None
    """None if the admin's document has no deadline, as in some stored ones."""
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
        if self.summary is not None and self.summary.deadline < wall:
            return "expired"
        return "valid"


def token_id(invite: bytes) -> str:
    return node_id(NodeKey(invite))[:ID_LENGTH]


def use_counts(authority: m.AuthorityChanged) -> dict[bytes, int]:
    """For each invitation, how many nodes have ever joined with it."""
    credentials = authority.credentials.values()
    admissions = {(each.joined_with, each.node) for each in credentials}
    users = Counter(invite for invite, _ in admissions)
    # The credentials of ephemeral members are garbage-collected, and only tallies keep their count.
    ephemeral = {key for key, issuer in authority.issuers.items() if issuer.grant.ephemeral}
    tallied_uses = uses_by_invite((each for each in credentials if each.joined_with in ephemeral), authority.tallies)

    counts = {key: users[key] for key in authority.issuers}
    return counts | {key: tallied_uses[key[:INVITE_PREFIX_BYTES]] for key in ephemeral}


def known_tokens(authority: m.AuthorityChanged, settings: SettingsInForce) -> dict[bytes, KnownToken]:
    """All known tokens, by the hash of their invitation."""
    found = _from_invitations(authority, settings)

    for part in (*settings.parts_with_prefix(tags.INVITATION_PREFIX), *settings.parts_with_prefix(restrictions.PREFIX)):
        invite = _invite_in(part.setting)
        if invite and invite not in found:
            found[invite] = _from_settings(invite, part, authority, settings)

    for revocation in settings.documents_of(Revocation):
        token = found.get(revocation.invite)
        if token is not None and _cancels(revocation, token):
            found[token.hash] = replace(token, is_cancelled=True)
    return found


def _from_invitations(authority: m.AuthorityChanged, settings: SettingsInForce) -> dict[bytes, KnownToken]:
    found: dict[bytes, KnownToken] = {}
    counts = use_counts(authority)
    for key, issuer in sorted(authority.issuers.items()):
        if isinstance(issuer, InviteCertificate):
            found[key] = KnownToken(
                hash=key,
                invitation=issuer,
                summary=TokenSummary.of(issuer),
                tags=tags.tags_of_token(issuer, settings.merged_states),
                ends=issuer.ends,
                used=counts[key],
                is_void=key in authority.void_invites,
            )
    return found


def _cancels(revocation: Revocation, token: KnownToken) -> bool:
    """False if an admin has only closed a token that had already expired."""
    had_expired = token.summary is not None and revocation.at >= token.summary.deadline
    return not (had_expired and isinstance(revocation, InviteRevocation))


def _invite_in(setting: str) -> bytes | None:
    """The invitation whose restriction or tags the setting with this name holds, if any."""
    holder = restrictions.holder_in(setting)
    if holder is not None and not holder.node:
        return holder.invite
    return tags.invite_in(setting)


def _from_settings(
    invite: bytes, part: SettingPart, authority: m.AuthorityChanged, settings: SettingsInForce
) -> KnownToken:
    """Another admin's unused token, as far as the settings describe it. `part` belongs to one of them."""
    admin = authority.issuers.get(part.by)
    is_void = isinstance(admin, AdminCertificate) and admin.key != admin.root and admin not in authority.admins
    restriction_state = settings.merged_state(restrictions.Holder(invite).setting)
    return KnownToken(
        hash=invite,
        invitation=None,
        summary=part.token,
        ends=restrictions.merged_restriction(restriction_state).ends,
        tags=tags.tags_of_invitation(invite, settings.merged_states),
        is_void=is_void,
    )
