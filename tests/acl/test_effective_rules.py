"""A guest reaches only her reach, and what a rule gives her by name or tag. Everybody else keeps their access."""

import json
from ipaddress import ip_network
from itertools import product
from random import Random

import pytest

from smeg.acl.differences import differences
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.entities import Kind
from smeg.acl.in_memory import DryRunRulesTable
from smeg.acl.services import read_service
from smeg.acl.signed_rules import NO_RULES, check
from smeg.acl.targets import targets
from smeg.documents.addresses import overlay_prefix
from smeg.model.settings.reaches import ReachItem
from smeg.util.replacing import replace
from tests.acl.entities import ADA, ENTITIES, EXIT, MESH, PHONE, SHARED, WEB, key, member
from tests.acl.questions import connection_check
from tests.acl.random_meshes import (
    HOME,
    MESHES,
    NETWORKS,
    PORTS,
    WORK,
    Kernels,
    checked,
    is_packet,
    machines,
    random_mesh,
    random_rules,
)
from tests.helpers.variations import long_cases

OWNER = "user--priya"
PRIYA = member("priya", 9, "guest", OWNER)
HER_LAN = replace(
    SHARED, id="10.9.0.0/24", name="10.9.0.0/24", networks=(ip_network("10.9.0.0/24"),), via=PRIYA.via, both_ways=True
)
ALL = (*ENTITIES, PRIYA, HER_LAN)
SSH_ON_WEB = ReachItem("web", (WEB.id,), "22")


def effective(text, *reach, entities=ALL):
    signed = check(text, entities, MESHES).signed if text else NO_RULES
    return EffectiveRules(signed, expects_guests=True, reaches={OWNER: frozenset(reach)})


def why(rules, source, destination, port="", entities=ALL):
    return connection_check(rules, entities, HOME, MESHES).answer(source, destination, port)


@pytest.mark.parametrize(
    ("source", "covered"),
    [
        ("all", []),
        ("everybody", []),
        ("10.0.0.0/8", []),
        ("site:office", []),
        ("priya", ["priya"]),
        ("fd53::9", ["priya"]),
        ("user:priya", ["priya"]),
        ("visitors", ["priya"]),
        ("10.9.0.0/24", ["10.9.0.5"]),
    ],
)
def test_a_source_covers_a_guest_only_by_name_address_or_tag(source, covered):
    groups = {"everybody": ["all"], "visitors": ["everybody", "tag:guest"]}
    rules = effective(json.dumps({"groups": groups, "allow": [{"from": source}]}))
    assert [each for each in ("priya", "10.9.0.5") if why(rules, each, "ada")["allowed"]] == covered


def test_a_reach_applies_only_to_the_guest_machines_of_its_owner():
    others = member("work", 10, OWNER), member("visitor", 11, "guest", "user--tom")
    entities = (ADA, WEB, PRIYA, replace(PHONE, tags=PRIYA.tags), *others, EXIT)
    rules = effective("allow: []", ReachItem("ada", (ADA.id,)))
    sources = "priya", "phone", "work", "visitor"
    assert [each for each in sources if why(rules, each, "ada", "", entities)["allowed"]] == ["priya", "phone"]


@pytest.mark.parametrize(
    ("text", "item", "reached"),
    [
        ("groups: {team: [ada]}\nallow: []", ReachItem("team"), ["ada"]),
        (None, ReachItem("team"), []),
        ("allow: [{from: bo, to: ada}]", ReachItem("ada"), []),
        ("groups: {web: [ada]}\nallow: []", ReachItem("web", (WEB.id,)), ["web"]),
        (None, ReachItem("all"), ["ada", "web"]),
        (None, ReachItem("all", port="a later word"), []),
    ],
)
def test_a_group_in_a_reach_means_what_the_rules_say_and_a_machine_stays_bound(text, item, reached):
    rules = effective(text, item)
    assert [each.name for each in (ADA, WEB) if why(rules, "priya", str(each.real_prefix))["allowed"]] == reached


def test_a_reach_into_a_mapped_subnet_takes_nothing_from_others():
    rules = effective("allow: [{from: ada, to: 10.77.129.0/24}]", ReachItem("10.77.129.20/32"))
    assert all(why(rules, each, "192.168.1.20")["allowed"] for each in ("ada", "priya"))
    assert not why(rules, "priya", "192.168.1.21")["allowed"]


def test_a_device_that_is_announced_as_a_guest_has_neither_all_nor_the_tag():
    entities = (ADA, WEB, replace(PHONE, is_announced_guest=True), EXIT)
    assert not why(effective("allow: [{from: [all, tag:guest]}]"), "phone", "ada", "", entities)["allowed"]


def test_why_names_the_reach_or_the_grant_that_would_allow_it():
    rules = effective(None, SSH_ON_WEB)
    assert why(rules, "priya", "web", "22")["reason"] == "the reach of priya has web:22"
    assert why(rules, "user:priya", "web", "22", ENTITIES)["allowed"], "even before she has joined"
    refused = why(rules, "priya", "web", "80")
    assert refused["reason"].startswith("priya is a guest")
    assert "`smeg-cli grant --owner priya --reach web:80`" in refused["notes"][0]


@pytest.mark.parametrize(
    ("before", "after", "changes"),
    [
        (None, "allow: [{from: all}]", []),
        (None, "allow: [{from: all}, {from: tag:guest, to: ada}]", ["gained by priya: everything on ada"]),
        ("groups: {team: [ada]}\nallow: [{from: all}]", None, ["lost by priya: 80 on ada"]),
        ("allow: [{from: all}, {from: priya, to: web, ports: 22}]", None, []),
    ],
)
def test_a_preview_shows_what_a_guest_gains_and_loses(before, after, changes):
    reach = SSH_ON_WEB, ReachItem("team", port="80")
    assert list(map(str, differences(effective(before, *reach), effective(after, *reach), ALL))) == changes


@pytest.mark.parametrize(
    ("test", "passes"),
    [
        ("{from: all, to: ada, reach: yes}", True),
        ("{from: priya, to: ada, reach: no}", True),
        ("{from: priya, to: web, port: 22, reach: yes}", True),
        ("{from: all, to: web, port: 22, reach: no}", False),
    ],
)
def test_the_tests_of_a_file_know_the_reaches(test, passes):
    def access_under(signed, entities):
        return replace(effective(None, SSH_ON_WEB), signed=signed).access(entities)

    found = check(f"allow: [{{to: ada}}]\ntests: [{test}]", ALL, MESHES, access_under=access_under)
    assert (not found.mistakes) == passes


def test_the_table_grows_with_the_sum_of_members_and_guests():
    staff = [member(f"m{number}", number) for number in range(1000, 1200)]
    guests = [member(f"g{number}", number, "guest", f"user--g{number}") for number in range(100, 150)]
    reaches = {f"user--g{number}": frozenset([ReachItem(f"192.168.1.{number}/32")]) for number in range(100, 150)}
    access = EffectiveRules(NO_RULES, True, reaches).access((*ENTITIES, *staff, *guests))
    sets = {sources for each in targets(access, key("web"), [MESH]) for sources in (each.everything, each.guests)}
    assert sum(map(len, sets)) < 2 * (len(staff) + len(guests))


def with_guests(random, entities):
    def tagged(entity):
        tags = random.choice([(), (), (), (OWNER,), ("guest", OWNER), ("guest", "user--tom")])
        return replace(entity, tags=entity.tags.union(tags))

    return [tagged(each) if each.kind in (Kind.MEMBER, Kind.DEVICE) else each for each in entities]


def random_reach(random, entities):
    hosts = [(each.name, (each.id,)) for each in entities if each.kind in (Kind.MEMBER, Kind.DEVICE)]
    names = "all", "non-guests", "internet", "team", "tag:red", "site:east", "fd99::20/128", "2001:db8::/48"
    networks = "192.168.1.20/32", "10.77.129.0/24", "10.77.130.21/32", "10.5.0.0/24", "10.0.0.0/8"
    chosen = random.sample([*hosts, *((name, ()) for name in (*names, *networks))], random.randint(0, 4))
    return frozenset(ReachItem(*each, random.choice(["", *PORTS])) for each in chosen)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(6), *long_cases(*range(6, 150))])
def test_the_tables_the_userspace_filter_and_why_agree_and_a_reach_changes_nothing_for_others(seed):
    random = Random(seed)
    entities = with_guests(random, random_mesh(random))
    signed = checked(random_rules(random, entities), entities=entities).signed if seed % 2 else NO_RULES
    bridged = () if seed % 2 else (overlay_prefix(WORK),)
    without_reaches = EffectiveRules(signed, expects_guests=True, bridged=bridged)
    rules = replace(without_reaches, reaches={owner: random_reach(random, entities) for owner in (OWNER, "user--tom")})
    kernels = Kernels(rules, entities)
    kernels_without_reaches = Kernels(without_reaches, entities)
    question = connection_check(rules, entities, HOME, MESHES)
    access = rules.access(entities)
    guest_members = {each.via for each in entities if each.kind is Kind.MEMBER and "guest" in each.tags}

    pairs = [pair for pair in product(machines(entities), repeat=2) if is_packet(*pair, entities)]
    for one, other in random.choices(pairs, k=120):
        port = random.choice(PORTS)
        (service,) = read_service(port)
        passes = kernels.pass_on(one, other, service)
        answer = question.answer(str(one.address[0]), str(other.address[0]), port)
        assert answer["allowed"] == passes, (one, other, port)

        source = one.entity
        if source is None:
            continue
        is_guest = "guest" in source.tags or source.via in guest_members
        if not is_guest:
            assert kernels_without_reaches.pass_on(one, other, service) == passes, (one, other, port)
        # At a site with the same subnet, the address belongs to that site.
        is_own_address = access.ownership.owns(source, one.address, seen_from=other.entity.via)
        if signed is NO_RULES and source.via != other.entity.via and source.can_initiate and is_own_address:
            assert kernels_without_reaches.pass_on(one, other, service) != is_guest, (one, other, port)
        if source.kind is other.entity.kind is Kind.MEMBER:
            userspace = DryRunRulesTable("smeg")
            userspace.enforce(targets(access, min(other.entity.via), NETWORKS))
            is_masquerading = one.address.version == 4 and any(each.is_masqueraded for each in entities)
            assert is_masquerading or userspace.allows(one.address, service) == passes, (one, other, port)
