"""Describes in words what each person's machines may reach, by the access rules and by her reach as a guest."""

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import NamedTuple

from smeg.acl.access import ANY_EXIT, Access, Bitmap
from smeg.acl.differences import describer, internet_via
from smeg.acl.exit_access import members_of
from smeg.acl.parser import ALL, INTERNET
from smeg.acl.services import EVERYTHING, Services, format_services, union
from smeg.model.settings.owners import is_owner_id


class Reached(NamedTuple):
    owner_id: str
    sources: str
    """Empty if all of her machines have this access."""
    destinations: str
    services: str


_Scope = tuple[Bitmap, Bitmap, Bitmap]
"""Sources, destinations, and the exit nodes at which a grant holds."""


def reached_by_owners(access: Access, disabled: Collection[str] = ()) -> Iterator[Reached]:
    """`disabled` are the ids of devices that reach nothing, whatever the rules say."""
    describe = describer(access)
    enabled = access.where(lambda entity: entity.id not in disabled)
    owner_ids = {tag for entity in access.entities for tag in entity.tags if is_owner_id(tag)}
    # The internet needs an exit node, and no member enforces rules for another mesh. `all` excludes the internet.
    served = access.where(lambda entity: bool(entity.via))
    internet = access.bitmap(INTERNET) & served
    areas = access.bitmap(ALL) & served, internet

    for owner_id in sorted(owner_ids):
        machines = access.bitmap(f"tag:{owner_id}") & enabled
        for (sources, destinations, exits), services in _grants(access, machines, areas).items():
            some = "" if sources == machines else describe(sources, 0).text
            reached = describe(destinations, sources) if exits == ANY_EXIT else internet_via(access, exits)
            yield Reached(owner_id, some, reached.text, format_services(services))
        if not internet and (services := _internet_in_reach(access, machines)):
            yield Reached(owner_id, "", "the internet, once the mesh has an exit node", format_services(services))


def _internet_in_reach(access: Access, machines: Bitmap) -> Services:
    of_reach = (rule for rule in access.resolved if rule.reach is not None and rule.sources & machines)
    to_internet = (rule for rule in of_reach if rule.destinations & access.bitmap(INTERNET))
    return union(service for rule in to_internet for service in rule.rule.services)


def _grants(access: Access, machines: Bitmap, areas: Collection[Bitmap]) -> dict[_Scope, Services]:
    """The services by sources and destinations, without those that a wider grant includes."""
    found: defaultdict[_Scope, Services] = defaultdict(tuple)
    for rule in access.resolved:
        sources = rule.sources & machines
        if rule.rule.via and not rule.exits & members_of(access):
            continue
        for area in areas if sources else ():
            destinations = rule.destinations & area
            is_loopback = sources == destinations and sources.bit_count() == 1
            if destinations and not is_loopback:
                scope = sources, destinations, rule.exits
                found[scope] = union((*found[scope], *rule.rule.services))

    unlimited = [pair for pair, services in found.items() if services == EVERYTHING]
    return {pair: services for pair, services in found.items() if not any(_includes(each, pair) for each in unlimited)}


def _includes(wide: _Scope, narrow: _Scope) -> bool:
    return wide != narrow and all(inner & outer == inner for outer, inner in zip(wide, narrow, strict=True))
