"""Says who is a guest, and which members understand `non-guests`, the name in access rules for everybody else.

A guest is a member or device with the tag `guest`, or a device or subnet of such a member. Signing does not bind
`non-guests` to ids, so it follows the tags. On release 1.8 and older, a name without a binding matches nobody.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from smeg.documents.records import Member
from smeg.gossip_versions import Since
from smeg.model.settings.tags import GUEST
from smeg.problems.members import TOO_OLD_FOR_RULES
from smeg.rules.entities import Entity, Kind

NON_GUESTS = "non-guests"
UPGRADE_HINT = TOO_OLD_FOR_RULES.problem("").hint
_MAX_NAMED = 10


def guest_indexes(entities: Sequence[Entity]) -> Iterator[int]:
    """The indexes of the guests. One guest among the routers of a subnet is enough: it can send from its addresses."""
    tagged = (each for each in entities if GUEST in each.tags)
    members = {key for each in tagged if each.kind is Kind.MEMBER for key in each.via}
    for i, entity in enumerate(entities):
        is_served_by_guest = entity.kind is not Kind.INTERNET and not members.isdisjoint(entity.via)
        if GUEST in entity.tags or is_served_by_guest:
            yield i


def too_old(members: Iterable[Member]) -> list[Member]:
    """The members on which `non-guests` matches nobody, sorted by name."""
    older = (member for member in members if member.record.protocol < Since.GUESTS)
    return sorted(older, key=lambda member: member.record.name)


def too_old_message(older: Sequence[Member]) -> str:
    names = ", ".join(member.record.name for member in older[:_MAX_NAMED])
    if len(older) > _MAX_NAMED:
        names += f" and {len(older) - _MAX_NAMED} more"
    run = "run" if len(older) > 1 else "runs"
    return f"{names} {run} a version before 1.9.0, on which {NON_GUESTS} matches nobody"
