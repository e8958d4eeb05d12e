"""`non-guests` in the rules, and the names that keep their machines."""

import json
from ipaddress import ip_network
from itertools import permutations
from random import Random

import pytest

from smeg.acl.access import indexes
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Kind
from smeg.acl.member_classes import MemberClasses
from smeg.acl.services import Service
from smeg.acl.signed_rules import NO_RULES, check, pack, unpack
from smeg.acl.targets import targets
from smeg.util.replacing import replace
from tests.acl.entities import ADA, BO, CY, ENTITIES, EXIT, MESH, PHONE, SHARED, WEB, key, member
from tests.acl.random_meshes import MESHES, Kernels, is_packet, machines, random_mesh

PRIYA = member("priya", 9, "guest")
WITH_GUEST = (*ENTITIES, PRIYA)
STAFF_ONLY = "allow: [{from: non-guests}]"
SSH = Service("tcp", 22, 22)


def signed(text, entities=WITH_GUEST, **options):
    checked = check(text, entities, MESHES, **options)
    assert not checked.mistakes
    return unpack(pack(checked.signed))


def matched(rules, entities):
    return {entities[i].name for i in indexes(rules.access(entities).bitmap("non-guests"))}


def as_guest(entity):
    return replace(entity, tags=entity.tags | {"guest"})


def test_the_name_follows_the_tags_and_leaves_out_what_a_guest_serves():
    rules = signed(STAFF_ONLY)
    assert rules.names == {}
    assert matched(rules, WITH_GUEST) == {"ada", "bo", "cy", "web", "phone", SHARED.name}
    assert matched(rules, (ADA, WEB, as_guest(PHONE), SHARED, EXIT)) == {"ada", "web", SHARED.name}
    assert matched(rules, (ADA, member("new", 7), as_guest(WEB), PHONE, SHARED, EXIT)) == {"ada", "new"}


def test_a_group_or_a_bound_machine_of_that_name_takes_precedence_but_no_newcomer():
    group = signed(f"groups: {{non-guests: [bo]}}\n{STAFF_ONLY}")
    assert (matched(group, WITH_GUEST), group.uses_non_guests) == ({"bo"}, False)

    namesake = replace(PRIYA, name="non-guests")
    entities = (ADA, namesake, EXIT)
    checked = check(STAFF_ONLY, entities, {})
    assert matched(checked.signed, entities) == {"ada"}
    assert "is also the name of a machine" in checked.warnings[0][1]

    bound = signed(STAFF_ONLY, entities, current=replace(checked.signed, names={"non-guests": (namesake.id,)}))
    assert (matched(bound, entities), bound.uses_non_guests) == ({"non-guests"}, False)


def test_the_tests_of_a_file_know_the_name_and_a_future_guest():
    tests = "tests: [{from: tag:guest, to: ada, reach: no}, {from: non-guests, to: non-guests, port: 22, reach: yes}]"
    assert not check(f"{STAFF_ONLY}\n{tests}", ENTITIES, {}).mistakes
    assert check(f"allow: [{{from: [all, tag:guest]}}]\n{tests}", ENTITIES, {}).mistakes


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(25))
def test_the_filters_treat_non_guests_like_a_list_of_them(seed):
    random = Random(seed)
    hosts = (Kind.MEMBER, Kind.DEVICE)
    entities = [
        as_guest(each) if each.kind in hosts and random.random() < 0.3 else each for each in random_mesh(random)
    ]
    guest_members = [each.via for each in entities if each.kind is Kind.MEMBER and "guest" in each.tags]
    others = [each for each in entities if "guest" not in each.tags and each.via not in guest_members]
    # A site names exactly one subnet here, whereas a prefix would also name those within it.
    entities = [each for each in entities if each.kind is not Kind.NETWORK or each.site]
    listed = [each.name for each in others if each.kind in hosts] + [
        f"site:{each.site}" for each in others if each.site
    ]
    allow = random.choice([[{"from": "non-guests"}], [{"to": "non-guests", "ports": 22}]])
    by_name = Kernels(signed(json.dumps({"allow": allow}), entities), entities)
    by_list = Kernels(signed(json.dumps({"groups": {"non-guests": listed}, "allow": allow}), entities), entities)
    for one, other in permutations(machines(entities), 2):
        if one.entity is not None and is_packet(one, other, entities):
            assert by_name.pass_on(one, other, SSH) == by_list.pass_on(one, other, SSH), (one, other)


@pytest.mark.parametrize("text", [STAFF_ONLY, "allow: [{from: all}]", None])
@pytest.mark.parametrize("guests", [0, 1, 5])
def test_a_filter_admits_each_of_many_unnamed_members_but_no_address_that_it_does_not_know(guests, text):
    staff = [member(f"m{number}", number) for number in range(100, 160)]
    visitors = [member(f"g{number}", number, "guest") for number in range(200, 200 + guests)]
    members = {min(each.via): each for each in (ADA, *staff, *visitors)}
    rules = EffectiveRules(signed(text) if text else NO_RULES, expects_guests=text != STAFF_ONLY)
    relevant = MemberClasses(rules, key("ada")).reduce(members, (EXIT,))
    own = targets(rules.access(relevant), key("ada"), [MESH])[0]
    assert all(own.allows(each.real_prefix, SSH) for each in staff)
    assert not any(own.allows(each.real_prefix, SSH) for each in visitors)
    assert not own.allows(ip_network("fd53::ffff"), SSH)


def test_a_renamed_machine_keeps_its_name_in_the_rules():
    text = "allow: [{from: ada, to: bo}]"
    current = signed(text)
    renamed = (ADA, replace(BO, name="storage"), EXIT)
    checked = check(text, renamed, {}, current)
    assert (checked.signed.names, checked.mistakes) == (current.names, [])
    assert checked.warnings == [(1, "bo: is now called storage; these rules still mean that machine")]
    assert check(text, (*renamed, replace(CY, name="bo")), {}, current).signed == current
    assert check(text, (ADA, EXIT), {}, current).warnings == [(1, "bo: its machine is gone, so it matches nobody")]
    assert "is no member" in check(text, (ADA, EXIT), {}).mistakes[0][1]
