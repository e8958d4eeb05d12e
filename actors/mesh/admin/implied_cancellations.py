"""Cancels the tokens that would undo a `revoke` or an earlier expiry, or outlast the removal of their admin.

Unlike `cancel-token`, this is a side effect. So it never refuses the command, and keeps even a token's absent users.
"""

from collections.abc import Collection, Iterable
from ipaddress import IPv6Network
from math import inf

from msgspec import Struct

from actors.mesh.context import MeshContext
from smeg.crdt.known_tokens import KnownToken
from smeg.documents.admin_documents import seal_invite_revocation
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_LIST_ENTRIES, PREFIX_BYTES
from smeg.model.settings import tags
from smeg.model.settings.owners import GUEST


class Withdrawal(Struct, frozen=True):
    """The access that a command takes from a member."""

    tags: frozenset[str] = frozenset()
    prefixes: tuple[IPv6Network, ...] = ()
    exit: bool = False
    after: float = inf
    """The time from which it takes all access, in seconds since 1970."""


def tokens_undoing(context: MeshContext, node: NodeKey, withdrawal: Withdrawal) -> list[KnownToken]:
    """The valid tokens with which a node has ever joined, and that would give it back any part of `withdrawal`."""
    inventory = context.inventory
    invites = {each.joined_with for each in inventory.memberships(node) if each.joined_with}
    held = (inventory.tokens[invite] for invite in invites if invite in inventory.tokens)
    wall = context.wall()
    return [token for token in held if token.state(wall) == "valid" and _gives_back(token, withdrawal, wall)]


def _gives_back(token: KnownToken, withdrawal: Withdrawal, wall: int) -> bool:
    ends = token.ends or inf
    if token.invitation is None or ends <= wall:
        return False
    grant = token.invitation.grant
    # Revoking the tag of guests lifts a restriction, so nobody gains by getting it back.
    revoked_tags = withdrawal.tags - {GUEST}
    gives_tag = tags.apply_change(token.tags, revoked_tags, revoke=True) != token.tags
    gives_prefix = any(given.overlaps(revoked) for given in grant.prefixes for revoked in withdrawal.prefixes)
    gives_exit = grant.exit and withdrawal.exit
    return gives_tag or gives_prefix or gives_exit or ends > withdrawal.after


def issued_under(certificates: Collection[bytes], tokens: Iterable[KnownToken]) -> list[KnownToken]:
    """The tokens that were signed under one of the admin certificates with these hashes."""
    issuers = {each[:PREFIX_BYTES] for each in certificates}
    return [token for token in tokens if token.summary is not None and token.summary.issuer in issuers]


def sign_cancellations(context: MeshContext, tokens: Collection[KnownToken]) -> tuple[bytes, ...]:
    if not tokens:
        return ()
    admin, secret = context.authority.admin()
    users = context.directory.users_by_invite()
    documents = [admin.document]
    for token in tokens:
        known_users = users.get(token.hash, set())
        # Without a list of the users, the cancellation only makes peers refuse further ones.
        staying = known_users if len(known_users) <= MAX_LIST_ENTRIES else None
        documents.append(
            seal_invite_revocation(
                context.mesh, token.hash, admin.document, secret, staying, context.wall(), token.summary
            )
        )
    return tuple(each.raw for each in documents)
