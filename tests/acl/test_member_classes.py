"""A node enforces the same if one member represents all that the rules cannot tell apart."""

import json
from ipaddress import ip_network

from hypothesis import given
from hypothesis import strategies as st

from smeg.acl.address_sets import AddressSets
from smeg.acl.crossings import crossings
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import INTERNET_ENTITY
from smeg.acl.member_classes import MemberClasses
from smeg.acl.nft_table import rules_filter
from smeg.acl.senders import senders
from smeg.acl.signed_rules import SignedRules, check
from smeg.acl.targets import targets
from smeg.model.settings.reaches import ReachItem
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
    "gil": ("user--al", "user--eve"),
    "hal": ("user--eve", "server"),
    "ivy": ("user--ivy", "guest"),
    "jo": ("user--ivy", "guest"),
    "kim": ("user--kim", "guest"),
    "lab": ("lab",),
}
MEMBERS = {
    key(name): replace(plain, networks=(*plain.networks, ip_network(f"10.77.0.{number}")))
    for number, name in enumerate(("bo", "cy", "max", "ned", *TAGS), 10)
    for plain in [member(name, number, *TAGS.get(name, ()))]
}
OTHERS = (PHONE, SHARED, EXIT)
PHONE_TAGS = st.frozensets(st.sampled_from(("user--eve", "user--ivy", "guest")))
NAMES = ("all", "ada", "team", "tag:server", "tag:secret", "phone", "site:office", "fd53::f", "10.77.0.12")
ENDS = st.lists(st.sampled_from(NAMES), min_size=1, max_size=3)
RULES = st.lists(
    st.fixed_dictionaries({"from": ENDS, "to": ENDS | st.just("user:self")}, optional={"ports": st.just(22)}),
    max_size=3,
)
ITEMS = (
    *map(ReachItem, ("tag:lab", "tag:user--self", "non-guests", "team", "10.77.0.13", "fd99::/64")),
    ReachItem("ned", ids=("ned-id",), port="22"),
)
REACHES = st.none() | st.fixed_dictionaries({"user--ivy": st.frozensets(st.sampled_from(ITEMS), max_size=2)})
ABSENT = st.sets(st.sampled_from(sorted(MEMBERS)))
CHANGES = st.lists(st.tuples(ABSENT, st.sampled_from(sorted(MEMBERS)), PHONE_TAGS), min_size=1, max_size=4)


def signed(rules: object) -> SignedRules:
    return check(
        json.dumps({"groups": {"team": ["bo", "cy"]}, "allow": rules}), (*MEMBERS.values(), *OTHERS), {}
    ).signed


def enforced(rules, entities, own, address_sets=None):
    access = rules.access(entities)
    allowed, egress, across = targets(access, own, NETWORKS), senders(access, own, NETWORKS), crossings(access, (), own)
    across = across if rules.expects_guests else None
    return allowed, egress, across, rules_filter("smeg-a", allowed, 1, "", NETWORKS, egress, across, address_sets)


@QUICK
@given(
    RULES, REACHES, st.sampled_from(("ada", "web", "eve", "ivy")).map(key), CHANGES, st.sets(st.sampled_from(OTHERS))
)
def test_the_same_is_enforced_while_members_come_go_and_change(allow, reaches, own, changes, chosen):
    rules = EffectiveRules(signed(allow), expects_guests=reaches is not None, reaches=reaches or {})
    classes, address_sets = MemberClasses(rules, own), AddressSets()
    for absent, untagged, phone_tags in changes:
        members = {node: each for node, each in MEMBERS.items() if node not in absent - {own, key("web")}}
        if untagged in members:
            members[untagged] = replace(members[untagged], tags=frozenset())
        if not rules.expects_guests:
            members = {node: replace(each, tags=each.tags - {"guest"}) for node, each in members.items()}
            phone_tags -= {"guest"}
        others = [replace(each, tags=phone_tags) if each is PHONE else each for each in OTHERS if each in chosen]
        others += [] if EXIT in chosen else [INTERNET_ENTITY]
        wanted = enforced(rules, (*members.values(), *others), own)
        assert enforced(rules, classes.reduce(members, others), own, address_sets) == wanted


def test_a_newcomer_that_no_rule_names_changes_nothing():
    classes = MemberClasses(EffectiveRules(signed([{"from": "all", "ports": 22}, {"from": "team"}])), key("web"))
    before = classes.reduce({node: each for node, each in MEMBERS.items() if node != key("ada")}, ())
    assert classes.reduce(MEMBERS, ()) == before


def test_a_company_shrinks_to_one_entity_for_each_named_tag():
    staff = [
        member(f"m{number}", number, f"user--p{number}", "server" if number % 2 else "lab") for number in range(99)
    ]
    rules = EffectiveRules(signed([{"from": "tag:server"}, {"from": "all", "to": "user:self"}]), expects_guests=True)
    entities = MemberClasses(rules, key("m0")).reduce({min(each.via): each for each in staff}, ())
    assert sorted(len(each.class_addresses) for each in entities) == [1, 49, 49]
