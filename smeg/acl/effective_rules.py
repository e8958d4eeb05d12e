"""Derives the rules that a member enforces: the ACL that admins have signed, and the reach of each guest.

A mesh without an ACL is *open* until it has or awaits a guest. Then it has the *default rules*, under which everybody
else keeps all access. Tables stay lists of allowed sources: a list of denied guests would admit one who is not known.
"""

from collections.abc import Sequence
from ipaddress import IPv6Network

from msgspec import Struct, field

from smeg.acl.access import Access, Reaches
from smeg.acl.entities import Entity, as_network, known_entities
from smeg.acl.guests import NON_GUESTS
from smeg.acl.ownership import with_named_networks, with_named_parts
from smeg.acl.parser import ALL, INTERNET, Rule, Rules
from smeg.acl.signed_rules import DENY_ALL, SignedRules, rules_of
from smeg.documents.addresses import overlay_prefix
from smeg.model.membership.annex_table import authors
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.advertisement_labels import advertised, is_for_routes, originated_networks


class EffectiveRules(Struct, frozen=True):
    signed: SignedRules
    expects_guests: bool = False
    """Whether the mesh has a guest, or awaits one."""
    reaches: Reaches = field(default_factory=dict)
    bridged: tuple[IPv6Network, ...] = ()
    """The sources in other meshes that the default rules allow."""

    @property
    def is_open(self) -> bool:
        """Whether everything is allowed, so that nothing has to be filtered."""
        return self.signed.text is None and not self.expects_guests

    @property
    def lists_addresses(self) -> bool:
        """Whether a table lists single addresses, because the mesh's networks would admit a guest who is not known."""
        return self.expects_guests or self.signed.uses_non_guests

    def with_networks(self, entities: Sequence[Entity]) -> tuple[Entity, ...]:
        """These entities, and those for the networks that the rules name."""
        named = {prefix: str(prefix) for prefix in self.bridged} | self.signed.networks()
        destinations = {item.destination for items in self.reaches.values() for item in items}
        reached = filter(None, map(as_network, sorted(destinations)))
        # A reach adds no network outside the mesh, which a wider prefix in `from` would then allow as a source.
        return with_named_parts(with_named_networks(entities, named), reached)

    def access(self, entities: Sequence[Entity]) -> Access:
        return self.access_among(self.with_networks(entities))

    def access_among(self, entities: Sequence[Entity]) -> Access:
        """Like `access`, for entities that `with_networks` has completed."""
        rules = self.signed.rules
        if rules is None and self.expects_guests:
            sources = NON_GUESTS, *map(str, self.bridged)
            rules = Rules(allow=(Rule(line=0, last=0, sources=sources, destinations=(ALL, INTERNET)),))
        return Access(rules, self.signed.names, entities, self.reaches, self.lists_addresses)


def effective_rules(facts: MeshFacts, proposed: SignedRules | None = None) -> EffectiveRules:
    """The rules in force, or those that would be with a `proposed` ACL. A node that has lost them denies everything."""
    settings = facts.settings
    if proposed is None and settings.are_rules_lost:
        return EffectiveRules(DENY_ALL, facts.expects_guests)
    signed = rules_of(settings.rules.setting) if proposed is None else proposed
    if not facts.expects_guests:
        return EffectiveRules(signed)
    bridged = bridged_prefixes(facts) if signed.text is None else ()
    return EffectiveRules(signed, expects_guests=True, reaches=settings.reaches, bridged=bridged)


def proposed_access(facts: MeshFacts, proposed: SignedRules, entities: Sequence[Entity]) -> Access:
    return effective_rules(facts, proposed).access(entities)


def signed_access(facts: MeshFacts) -> Access:
    """The access of all entities under the signed ACL. Further questions about the same facts reuse its indexes."""
    return facts.derive(_signed_access)


def _signed_access(facts: MeshFacts) -> Access:
    return proposed_access(facts, rules_of(facts.settings.rules.setting), known_entities(facts))


def bridged_prefixes(facts: MeshFacts) -> tuple[IPv6Network, ...]:
    """The prefixes in other meshes to which members advertise routes. Those of a guest do not count: bridging needs no
    permission, so she could return from a mesh of her own."""
    found: set[IPv6Network] = set()
    for node in authors(facts.annexes, is_for_routes):
        if node in facts.members and node not in facts.guest_members:
            annexes = facts.annexes[node]
            found |= advertised(annexes).keys() - originated_networks(node, annexes)
    own = overlay_prefix(facts.mesh)
    return tuple(sorted(prefix for prefix in found if not prefix.overlaps(own)))  # That also drops the default route.
