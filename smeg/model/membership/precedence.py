"""Ranks the claimants of a name, an address or a mapped subnet: a temporary one never beats a permanent one.

Admins sign expiries and ephemeral invitations, so no member can forge its rank. The tie-breakers among equals, such as
the age of a claim, rest on what the claimants say.
"""

from collections.abc import Callable, Collection
from enum import IntEnum

from smeg.documents.records import Member


class Tenure(IntEnum):
    """The lowest value wins."""

    PERMANENT = 0
    TEMPORARY_DEVICE = 1
    """A device with an expiry, whose peer is permanent."""
    TEMPORARY = 2
    """A temporary member, or any of its devices."""


def tenure_of(member: Member) -> Tenure:
    return Tenure.TEMPORARY if member.is_temporary else Tenure.PERMANENT


def prefer_permanent[T](claimants: Collection[T], tenure: Callable[[T], Tenure]) -> list[T]:
    """The claimants that can win, in their given order."""
    if len(claimants) < 2:
        return list(claimants)
    best = min(map(tenure, claimants))
    return [each for each in claimants if tenure(each) is best]
