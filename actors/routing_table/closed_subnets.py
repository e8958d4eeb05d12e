"""Finds the subnets with which this node, as a guest, may exchange nothing in either direction.

She gets no route to such a *closed* subnet. It would only take addresses from her that she reaches without the mesh: a
public site, or her own intranet. A guest that forwards for others keeps all routes, because they have their own access.
"""

from collections.abc import Sequence

from msgspec import Struct

from smeg.acl.access import Access, indexes
from smeg.acl.crossings import named_prefixes
from smeg.acl.effective_rules import EffectiveRules, bridged_prefixes, effective_rules
from smeg.acl.entities import Entity, Kind, Network, contains, member_entities, other_entities
from smeg.acl.guests import NON_GUESTS
from smeg.acl.parser import ALL
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.model.mesh_facts import MeshFacts


class _GuestAccess(Struct, frozen=True):
    shared: frozenset[Network]
    """The prefixes of all subnets that members share now."""
    open: frozenset[Network]
    """The part of `shared` with which she may exchange something."""
    named: frozenset[Network]
    """The prefixes at the other end of her rules."""
    may_reach_withheld: bool
    """Whether one of her rules may cover a subnet that its router withholds, without naming the prefix."""


class ClosedSubnets:
    """The closed subnets of the node `own` in one mesh. There are none unless it is a guest."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._inputs: tuple[EffectiveRules, Sequence[Entity]] | None = None
        self._access: _GuestAccess | None = None
        self._bridged: Sequence[Network] = ()

    def update(self, facts: MeshFacts) -> None:
        # Without the rules, a missing route could send packets for a subnet to the internet.
        if self._own not in facts.guest_members or facts.settings.are_rules_lost or self._forwards(facts):
            self._inputs = self._access = None
            return

        others = other_entities(facts)
        members = member_entities(facts)
        routers = sorted({key for entity in others for key in entity.via if key in members})
        entities = members[self._own], *(members[key] for key in routers), *others
        rules = effective_rules(facts)
        if self._inputs != (rules, entities):
            self._inputs = rules, entities
            self._access = _guest_access(rules.access(entities), guest=0)
        self._bridged = bridged_prefixes(facts)

    def _forwards(self, facts: MeshFacts) -> bool:
        """Whether this node serves a device, a subnet or the internet, or may be a relay that decrypts."""
        may_decrypt = facts.members[self._own].role is Role.PEER and bool(facts.members.decrypting_relays)
        return may_decrypt or any(entity.is_protected_by(self._own) for entity in other_entities(facts))

    def includes(self, subnet: Network) -> bool:
        access = self._access
        if access is None:
            return False
        # Without its own route, a subnet inside an open one would be sent to the wrong router.
        if any(contains(each, subnet) for each in access.open):
            return False
        if subnet in access.shared:
            return True

        # It is behind a bridge, or withheld, so the rules have no entity for it.
        if any(contains(each, subnet) or contains(subnet, each) for each in access.named):
            return False
        return subnet in self._bridged or not access.may_reach_withheld


def _guest_access(access: Access, guest: int) -> _GuestAccess:
    """`guest` is the index of her entity."""
    partners = 0
    named: set[Network] = set()
    destinations: list[str] = []
    for each in access.resolved:
        if each.sources & (1 << guest):
            partners |= each.destinations
            named.update(named_prefixes(access, each))
            destinations += each.rule.destinations
        if each.destinations & (1 << guest):
            partners |= each.sources
            named.update(network for name in access.leaves(each.rule.sources) for network in access.networks_of(name))

    subnets = [each for each in access.entities if each.kind is Kind.NETWORK and not each.is_part]
    reached = [access.entities[index] for index in indexes(partners)]
    open_subnets = (subnet for subnet in subnets if any(_is_all_or_part_of(each, subnet) for each in reached))
    return _GuestAccess(
        shared=frozenset(network for subnet in subnets for network in subnet.networks),
        open=frozenset(network for subnet in open_subnets for network in subnet.routed_networks),
        named=frozenset(named),
        may_reach_withheld=any(_may_cover_withheld(access, name) for name in access.leaves(destinations)),
    )


def _is_all_or_part_of(entity: Entity, subnet: Entity) -> bool:
    if not entity.is_part:
        return entity == subnet
    return (entity.site, entity.via) == (subnet.site, subnet.via) and contains(subnet.real_prefix, entity.real_prefix)


def _may_cover_withheld(access: Access, name: str) -> bool:
    """A router does not publish the site of a subnet that it withholds."""
    is_site_without_subnets = name.startswith("site:") and not access.bitmap(name)
    return is_site_without_subnets or name in (ALL, NON_GUESTS)
