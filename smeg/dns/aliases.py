"""Decides to which member an alias resolves if several members claim it."""

from collections.abc import Collection, Container, Mapping

from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode, Member


def may_share_alias(one: CertifiedNode, other: CertifiedNode) -> bool:
    """Ephemeral members with the same token may, because a redeployed container starts before the old one stops."""
    is_same_token = one.joined_with is not None and one.joined_with == other.joined_with
    return is_same_token and one.grant.ephemeral and other.grant.ephemeral


def alias_holder(
    members: Mapping[NodeKey, Member], claimants: Collection[NodeKey], pruned: Container[NodeKey]
) -> NodeKey:
    """The claimant with the lowest key. While it is offline, a live claimant that may share its alias replaces it."""
    first = min(claimants)
    sharing = (key for key in claimants if may_share_alias(members[first].certified, members[key].certified))
    return min((key for key in sharing if key not in pruned), default=first)
