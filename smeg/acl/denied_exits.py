"""Says which exit nodes the access rules deny to a member, so that it does not choose one that would refuse it."""

from __future__ import annotations

from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import INTERNET_ENTITY, member_entity
from smeg.acl.exit_access import allowed_exits, keys_of
from smeg.documents.keys import NodeKey
from smeg.model.membership.annex_table import authors
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.advertisement_labels import is_for_routes


def denied_exits(facts: MeshFacts, own: NodeKey) -> frozenset[NodeKey]:
    """Those of the other members with routes through which `own` may reach no port of the internet, whether or not
    they offer an exit node now. Empty if this node has lost the rules: the exit nodes still enforce them."""
    rules = effective_rules(facts)
    if rules.is_open or facts.settings.are_rules_lost or own not in facts.members:
        return frozenset()
    others = frozenset(key for key in authors(facts.annexes, is_for_routes) if key in facts.members and key != own)
    access = rules.access([*(member_entity(facts, key) for key in (own, *others)), INTERNET_ENTITY])
    return others - keys_of(access, allowed_exits(access, access.member_indexes[own]))
