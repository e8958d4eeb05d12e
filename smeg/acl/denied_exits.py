"""Says which exit nodes the access rules deny to a member, so that it does not choose one that would refuse it."""

from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import INTERNET_ENTITY, member_entity
from smeg.acl.exit_access import allowed_exits, keys_of
from smeg.acl.services import Services, intersection
from smeg.documents.keys import NodeKey
from smeg.model.membership.annex_table import annexes_with_label, authors
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes import withheld_offers
from smeg.model.routes.advertisement_labels import is_for_routes


def denied_exits(facts: MeshFacts, own: NodeKey, needed: Services | None = None) -> frozenset[NodeKey]:
    """The other routers, even with withheld routes, through which `own` may reach no port of the
    internet, or none of `needed`. Empty if this node has lost the rules: the exit nodes still enforce them."""
    rules = effective_rules(facts)
    if rules.is_open or facts.settings.are_rules_lost or own not in facts.members:
        return frozenset()
    routers = authors(facts.annexes, is_for_routes).union(annexes_with_label(facts.annexes, withheld_offers.LABEL))
    others = frozenset(key for key in routers if key in facts.members and key != own)
    access = rules.access([*(member_entity(facts, key) for key in (own, *others)), INTERNET_ENTITY])
    source = access.member_indexes[own]
    allowed = allowed_exits(access, source)
    if needed is not None:
        with_ports = 0
        for each in access.rules_to(access.internet_index):
            if each.sources & (1 << source) and intersection(each.rule.services, needed):
                with_ports |= each.exits
        allowed &= with_ports
    return others - keys_of(access, allowed)


def allowed_as_exits(facts: MeshFacts, own: NodeKey) -> frozenset[NodeKey]:
    """The other members through which the rules let `own` reach the internet, whether they offer that or not."""
    access = effective_rules(facts).access([*(member_entity(facts, key) for key in facts.members), INTERNET_ENTITY])
    return keys_of(access, allowed_exits(access, access.member_indexes[own])) - {own}
