"""Evaluates `via`, by which an access rule for the internet holds only at certain exit nodes.

A *forwarder* sends the traffic of others to an exit node: it is a chained exit node, or the peer of a device. It
masquerades, so the next exit node sees only the forwarder, which therefore has to apply that exit node's rules.
"""

from collections import defaultdict
from collections.abc import Iterable

from smeg.acl.access import Access, Bitmap, Grant, indexes
from smeg.acl.entities import Kind
from smeg.acl.services import Services, intersection
from smeg.documents.keys import NodeKey


def members_of(access: Access) -> Bitmap:
    """All that are exit nodes, or could become one."""
    return access.where(lambda entity: entity.kind is Kind.MEMBER)


def allowed_exits(access: Access, source: int) -> Bitmap:
    """The members through which the entity with this index may reach any port, if they are exit nodes."""
    allowed = 0
    for rule in access.rules_to(access.internet_index):
        if rule.sources & (1 << source):
            allowed |= rule.exits
    return allowed & members_of(access)


def distinct_exits(exits: Bitmap, *accesses: Access) -> list[Bitmap]:
    """Split members into groups, so that the same rules hold at all members of a group."""
    groups = [exits] if exits else []
    for named in dict.fromkeys(rule.exits for access in accesses for rule in access.resolved):
        halves = (half for group in groups for half in (group & named, group & ~named))
        groups = [half for half in halves if half]
    return groups


def onward_grants(access: Access, forwarder: NodeKey) -> list[Grant]:
    """The traffic that a forwarder may forward. It must be allowed at every exit node that the forwarder may use, and
    at itself if it is one. Then no choice, failover, new exit node or further hop can open a gap."""
    internet = access.internet_index
    grants = access.grants_to(internet)
    index = access.member_indexes.get(forwarder)
    if index is None or not access.uses_via:
        return grants

    exits = allowed_exits(access, index) & ~(1 << index)
    if forwarder in access.entities[internet].via:
        exits |= 1 << index
    for group in distinct_exits(exits, access):
        there = [(rule.sources, rule.rule.services) for rule in access.rules_to(internet) if rule.exits & group]
        grants = _in_both(grants, there)
    return grants


def offering(access: Access) -> Bitmap:
    """The members that offer an exit node now."""
    keys = access.entities[access.internet_index].via
    return sum(1 << index for key, index in access.member_indexes.items() if key in keys)


def keys_of(access: Access, members: Bitmap) -> frozenset[NodeKey]:
    return frozenset(key for index in indexes(members) for key in access.entities[index].via)


def _in_both(one: Iterable[Grant], other: Iterable[Grant]) -> list[Grant]:
    others = _merged(other)
    pairs = ((first, second) for first in _merged(one) for second in others if first[0] & second[0])
    return _merged((sources & more, intersection(services, further)) for (sources, services), (more, further) in pairs)


def _merged(grants: Iterable[Grant]) -> list[Grant]:
    """One grant for each set of services."""
    by_services: defaultdict[Services, Bitmap] = defaultdict(int)
    for sources, services in grants:
        by_services[services] |= sources
    return [(sources, services) for services, sources in by_services.items() if services]
