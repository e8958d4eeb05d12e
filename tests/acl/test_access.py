"""Rules in effect: the answers, the changes in words and the targets of a node agree with a simple model."""

from ipaddress import ip_network
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.acl.access import indexes
from smeg.acl.entities import Entity, Kind
from smeg.acl.parser import read
from smeg.acl.services import EVERYTHING, Service
from smeg.acl.signed_rules import NO_RULES, SignedRules, check, pack, unpack
from smeg.acl.targets import Target, targets
from tests.acl.entities import ADA, BO, CY, ENTITIES, MESH, OFFICE, PHONE, SHARED, WEB, key
from tests.acl.random_meshes import acl_differences
from tests.acl.sample_rules import MEANT, SERVICES, allows, signed
from tests.helpers.builders import QUICK

ENDS = st.lists(st.sampled_from([name for name in MEANT if name != "internet"]), min_size=1, max_size=2)
RULES = st.lists(
    st.fixed_dictionaries(
        {"from": ENDS, "to": st.lists(st.sampled_from(list(MEANT)), min_size=1, max_size=2)},
        optional={"ports": st.lists(st.sampled_from(list(SERVICES)), min_size=1, max_size=3)},
    ),
    max_size=4,
)
PACKETS = [("tcp", 22), ("tcp", 25), ("tcp", 80), ("udp", 25), ("udp", 53), ("icmp", 0)]


def lets_in(target: Target, source: Entity, protocol: str, port: int) -> bool:
    """Whether a target accepts a packet from the first address of a source."""
    return target.allows(source.networks[0], Service(protocol, port, port))


@QUICK
@given(RULES)
def test_a_node_lets_in_what_a_simple_model_allows(rules):
    access = signed(rules).access(ENTITIES)
    own = {target.networks[:1]: target for target in targets(access, key("web"), [MESH])}
    for to, source in product((WEB, PHONE, SHARED, ENTITIES[-1]), (ADA, CY, WEB, PHONE)):
        for protocol, port in PACKETS:
            wanted = allows(rules, source, to, protocol, port)
            asks_its_peer_for_names = source is PHONE and to is WEB and port == 53
            assert lets_in(own[to.networks[:1]], source, protocol, port) == (wanted or asks_its_peer_for_names)


@QUICK
@given(RULES, RULES)
def test_every_change_of_access_is_reported(before, after):
    hosts = [entity for entity in ENTITIES if entity.kind in (Kind.MEMBER, Kind.DEVICE)]
    pairs = [(source, to) for source, to in product(hosts, ENTITIES) if source is not to]
    changes = any(
        allows(before, *pair, *packet) != allows(after, *pair, *packet) for pair, packet in product(pairs, PACKETS)
    )
    found = acl_differences(signed(before), signed(after), ENTITIES)
    assert bool(found) >= changes
    assert not acl_differences(signed(after), signed(after), ENTITIES)


def test_gained_and_lost_access_is_described_in_words():
    after = signed([{"from": ["team"]}, {"from": ["all"], "to": ["web"], "ports": ["22/tcp"]}])
    lines = [str(change) for change in acl_differences(NO_RULES, after, ENTITIES)]
    assert "lost by cy and phone: everything but ssh on web" in lines
    more = signed([{"from": ["team"]}, {"from": ["all"], "to": ["web"], "ports": ["22/tcp", "icmp"]}])
    changes = acl_differences(after, more, ENTITIES)
    assert [str(change) for change in changes] == ["gained by cy and phone: icmp on web"]


def test_another_mesh_is_named_when_it_gains_or_loses():
    before = check("allow: [{from: mesh:work, to: web}]", ENTITIES, {"a" * 32: "work"}).signed
    after = check("allow: [{from: 2001:db8::/32, to: ada}]", ENTITIES, {}).signed
    assert [str(change) for change in acl_differences(before, after, ENTITIES)] == [
        "lost by mesh:work: everything on web",
        "gained by 2001:db8::/32: everything on ada",
    ]
    assert all("mesh:work" not in change.destinations for change in acl_differences(NO_RULES, before, ENTITIES))


def test_all_is_the_network_of_the_mesh_and_not_a_list_of_its_members():
    access = signed([{"from": ["ada"]}, {"from": ["all"], "ports": ["22/tcp"]}]).access(ENTITIES)
    own = next(target for target in targets(access, key("cy"), [MESH]) if target.is_self)
    assert own.services == {Service("tcp", 22, 22): {MESH}}


def test_a_part_of_a_shared_network_has_rules_of_its_own():
    printer = ip_network("192.168.1.20")
    access = signed([{"from": ["ada"], "to": [str(OFFICE)]}, {"from": ["cy"], "to": ["192.168.1.20"]}]).access(ENTITIES)
    first, *others = (target for target in targets(access, key("web"), [MESH]) if not target.is_self)
    assert first.networks == (printer, ip_network("10.77.129.20"))
    assert lets_in(first, ADA, "tcp", 631)
    assert lets_in(first, CY, "tcp", 631)
    office = next(target for target in others if OFFICE in target.networks)
    assert lets_in(office, ADA, "tcp", 631)
    assert not lets_in(office, CY, "tcp", 631)


def test_the_order_of_rules_does_not_matter_for_parts_of_a_network():
    rules = [{"from": ["ada"], "to": ["192.168.1.20"]}, {"from": ["cy"], "to": ["192.168.1.16/28"]}]
    for some in (rules, rules[::-1]):
        access = signed(some).access(ENTITIES)
        found = {target.networks[0]: target for target in targets(access, key("web"), [MESH]) if target.networks}
        assert lets_in(found[ip_network("192.168.1.20")], CY, "tcp", 80)
        assert lets_in(found[ip_network("192.168.1.16/28")], CY, "tcp", 80)
        assert not lets_in(found[ip_network("192.168.1.16/28")], ADA, "tcp", 80)


def test_a_wide_network_stands_for_the_networks_in_it_and_not_for_members():
    addresses = ip_network("fd53::8"), ip_network("10.77.0.8")
    dan = Entity(Kind.MEMBER, "dan-id", "dan", addresses, frozenset([key("dan")]))
    access = signed([{"from": ["ada"], "to": ["10.0.0.0/8"]}]).access((*ENTITIES, dan))
    assert {access.entities[at].name for at in indexes(access.bitmap("10.0.0.0/8"))} == {"10.0.0.0/8"}


def test_a_member_that_takes_another_name_gains_nothing():
    rules = signed([{"from": ["ada"], "to": ["web"]}])
    thief = Entity(Kind.MEMBER, "thief-id", "ada", (ip_network("fd53::9"),), frozenset([key("thief")]))
    access = rules.access((*ENTITIES[1:], thief))
    assert not access.bitmap("ada")


def test_a_new_holder_of_a_name_in_the_present_rules_gets_them_only_on_request():
    present = signed([{"from": ["ada"], "to": ["web"]}])
    other = Entity(Kind.MEMBER, "other-id", "ada", (ip_network("fd53::9"),), frozenset([key("other")]))
    proposal = "allow: [{from: ada}]", (*ENTITIES[1:], other), {}, present
    assert (check(*proposal).signed.names["ada"], check(*proposal).rebindable) == (present.names["ada"], ("ada",))
    assert check(*proposal, rebind=["ada"]).signed.names["ada"] == ("other-id",)


def test_the_name_of_another_mesh_stays_with_that_mesh():
    text, first, second = "allow: [{from: mesh:lab}]", "a" * 26, "b" * 26
    present = check(text, ENTITIES, {first: "lab"}).signed
    assert check(text, ENTITIES, {second: "lab"}, present).signed == present
    assert check(text, ENTITIES, {second: "lab"}, present, rebind=["mesh:lab"]).rebound == ("mesh:lab",)


@pytest.mark.parametrize(
    "text",
    [
        '{"allow": [{"from": "ada"}]}', "{allow: [{from: ada}]}", "---\nallow:\n  - from: ada\n...\n",
        "%YAML 1.1\n---\nallow: [{from: ada}]", "  allow: [{from: ada}]", "allow:\r  - from: ada\r",
        "# version: 3\r\nallow:\r\n- from: ada\r\n", "\ufeffallow: [{from: ada}]",
    ],
)  # fmt: skip
def test_a_text_means_the_same_after_it_has_got_its_version(text: str):
    numbered = SignedRules(text).numbered(7)
    assert [(rule.sources, rule.services) for rule in read(numbered.text).rules.allow] == [(("ada",), EVERYTHING)]
    assert read(numbered.text).rules.version == 7
    assert numbered.numbered(7) == numbered


def test_signed_rules_are_read_as_they_were_written():
    rules = signed([{"from": ["ada"], "to": ["web"]}])
    assert unpack(pack(rules)) == rules
    assert unpack(pack(rules)).equals_but_for_version(rules.numbered(7))


def test_a_node_that_is_no_member_any_more_lets_nobody_in() -> None:
    """For a moment after a node has left or was evicted, it still has its interface."""
    access = signed([{"from": "all"}]).access(tuple(entity for entity in ENTITIES if entity is not ADA))
    protected = targets(access, key("ada"), [MESH])
    assert [target.is_self for target in protected] == [True, False]
    assert not any(lets_in(target, BO, protocol, port) for target in protected for protocol, port in PACKETS)
