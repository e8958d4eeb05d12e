"""A node enforces the same if it leaves out the members that the rules do not name."""

from __future__ import annotations

import json
from ipaddress import ip_network

from hypothesis import given
from hypothesis import strategies as st

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Entity
from smeg.acl.named_members import NamedMembers
from smeg.acl.senders import senders
from smeg.acl.signed_rules import SignedRules, check
from smeg.acl.targets import targets
from smeg.util.replacing import replace
from tests.acl.entities import EXIT, MESH, PHONE, SHARED, key, member
from tests.helpers.builders import QUICK

NETWORKS = [MESH, ip_network("10.77.0.0/16")]
TAGS = {
    "ada": ("user--al",),
    "fay": ("user--al",),
    "eve": ("user--eve",),
    "web": ("server",),
    "db": ("server", "secret"),
}
MEMBERS = {
    key(name): replace(plain, networks=(*plain.networks, ip_network(f"10.77.0.{number}")))
    for number, name in enumerate(("ada", "bo", "cy", "web", "db", "eve", "fay"), 10)
    for plain in [member(name, number, *TAGS.get(name, ()))]
}
OTHERS = (PHONE, SHARED, EXIT)
NAMES = ("all", "ada", "team", "tag:server", "tag:secret", "phone", "site:office", "fd53::f", "10.77.0.16")
ENDS = st.lists(st.sampled_from(NAMES), min_size=1, max_size=3)
RULES = st.lists(
    st.fixed_dictionaries({"from": ENDS, "to": ENDS | st.just("user:self")}, optional={"ports": st.just(22)}),
    max_size=3,
)
PRESENT = st.sets(st.sampled_from(sorted(MEMBERS)))


def signed(rules: object) -> SignedRules:
    return check(
        json.dumps({"groups": {"team": ["bo", "cy"]}, "allow": rules}), (*MEMBERS.values(), *OTHERS), {}
    ).signed


def enforced(rules: EffectiveRules, entities: tuple[Entity, ...], own: str) -> object:
    access = rules.access(entities)
    return targets(access, key(own), NETWORKS), senders(access, key(own), NETWORKS)


@QUICK
@given(RULES, st.sampled_from(("ada", "web", "eve")), st.lists(PRESENT, max_size=4), st.sets(st.sampled_from(OTHERS)))
def test_the_same_is_enforced_while_members_come_and_go(rules, own, memberships, chosen):
    named, others = NamedMembers(EffectiveRules(signed(rules)), key(own)), [each for each in OTHERS if each in chosen]
    for present in memberships:
        members = {node: MEMBERS[node] for node in sorted({*present, key(own), key("web")})}
        wanted = enforced(named.rules, (*members.values(), *others), own)
        assert enforced(named.rules, named.relevant(members, others), own) == wanted


def test_a_newcomer_that_no_rule_names_changes_nothing():
    named = NamedMembers(EffectiveRules(signed([{"from": "all", "ports": 22}, {"from": "team"}])), key("ada"))
    before = named.relevant({node: each for node, each in MEMBERS.items() if node != key("fay")}, ())
    assert len(before) == 4
    assert named.relevant(MEMBERS, ()) == before
