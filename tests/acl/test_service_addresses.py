"""The ACL tells a service address from its providers, even while none of them offers it."""

from ipaddress import IPv4Address, IPv4Network, IPv6Network

import pytest

from smeg.acl.entities import Entity, Kind, known_entities, member_entity
from smeg.acl.services import Service
from smeg.acl.signed_rules import SignedRules, check
from smeg.acl.targets import targets
from smeg.documents.addresses import overlay_prefix
from smeg.model.settings.service_addresses import PortRange, ServiceAddress
from smeg.util.replacing import replace
from tests.helpers.builders import MadeMesh, NodeStore
from tests.helpers.mesh_facts import facts_of

MESH = MadeMesh("services")
NODES = {name: MESH.founder(name) for name in ("web1", "web2", "laptop")}
HTTP = Service("tcp", 80, 80)
WIKI = Entity(Kind.NETWORK, "10.9.191.9/32", "wiki", (IPv4Network("10.9.191.9/32"),), site="wiki", is_service=True)
NAMESAKE = Entity(Kind.MEMBER, "a" * 13, "wiki", (IPv4Network("10.9.0.7/32"),))


def allowed_at_web1(rule):
    """The members that reach the service, and those that reach web1 itself."""
    store = NodeStore(MESH.id)
    store.take(document for node in NODES.values() for document in node.documents())
    facts = facts_of(MESH.id, store.members)
    address = IPv4Address(facts.network[191 * 256 + 9])
    wiki = ServiceAddress("wiki", address, (NODES["web1"].key, NODES["web2"].key), (PortRange("tcp", 80, 80),))
    vars(facts.settings)["service_addresses"] = {"wiki": wiki}
    entities = known_entities(facts)
    checked = check(f"allow: [{rule}]", entities, {})
    assert (checked.mistakes, checked.warnings) == ([], [])
    found = targets(checked.signed.access(entities), NODES["web1"].key, [overlay_prefix(MESH.id), facts.network])
    (service,) = (target for target in found if wiki.network in target.networks)
    (own,) = (target for target in found if target.is_self)
    sources = {name: member_entity(facts, node.key).real_prefix for name, node in NODES.items()}
    return [{name for name, source in sources.items() if target.allows(source, HTTP)} for target in (service, own)]


@pytest.mark.parametrize(
    ("destination", "at_service", "at_web1"),
    [("wiki", {"web1", "web2", "laptop"}, set()), ("web1", {"web1", "web2"}, {"laptop"})],
)
def test_a_rule_opens_either_the_service_or_its_provider_and_providers_need_none(destination, at_service, at_web1):
    assert allowed_at_web1(f"{{from: laptop, to: {destination}}}") == [at_service, at_web1]


@pytest.mark.parametrize("has_service", [True, False])
def test_a_subnet_whose_site_has_the_name_of_a_service_gets_none_of_its_rules(has_service):
    lan = Entity(Kind.NETWORK, "192.168.7.0/24", "lan", (IPv4Network("192.168.7.0/24"),), site="wiki")
    entities = (lan, WIKI) if has_service else (lan,)
    access = check("allow: [{from: all, to: 'site:wiki'}]", entities, {}).signed.access(entities)
    assert access.bitmap("site:wiki") == 1 << access.entities.index(WIKI if has_service else lan)


@pytest.mark.parametrize(
    "template",
    [
        "allow: [{from: all, to: @wiki}]",
        'allow: [{"to": ["@wiki", \'@Wiki\', site:wiki]}]',
        "groups:\n  apps: [@wiki]  # wiki\nallow:\n- to: apps\ntests:\n- {from: all, to: @wiki, reach: yes}\n",
        "allow:\n- {to: &wiki @wiki, ports: 80}\n- {to: *wiki, ports: 81}\n",
        "allow:\r\n# é\r\n- to: >-\r\n    @wiki\r\n",
        "groups: {wiki: [all]}\nallow: [{to: wiki}]",
    ],
)
def test_the_name_of_a_service_is_signed_as_its_site_and_nothing_else_changes(template):
    laptop = Entity(Kind.MEMBER, "b" * 13, "laptop", (IPv6Network("fd00::1/128"),))
    checked = check(template.replace("@", ""), (WIKI, laptop), {})
    assert checked.mistakes == []
    assert checked.signed == SignedRules(template.replace("@", "site:"))


def test_a_name_that_cannot_be_rewritten_is_not_signed():
    assert check(r'allow: [{to: "w\x69ki"}]', (WIKI,), {}).mistakes == [(1, "wiki: has escapes; expected site:wiki")]


def test_a_member_gains_nothing_by_taking_the_name_of_a_service():
    checked = check("allow: [{to: wiki}]", (WIKI, NAMESAKE), {})
    assert checked.signed == SignedRules("allow: [{to: site:wiki}]")
    assert checked.warnings


def test_a_new_service_takes_over_the_rules_of_a_machine_only_on_request():
    current = check("allow: [{to: wiki}]", (NAMESAKE,), {}).signed
    assert check(current.text, (WIKI, replace(NAMESAKE, name="web")), {}, current).signed == current
    assert check(current.text, (WIKI,), {}, current).signed == current
    assert check(current.text, (WIKI,), {}, current, rebind=["wiki"]).rebound == ("wiki",)


def test_a_machine_takes_over_the_rules_of_a_removed_service_only_on_request():
    text = "allow: [{to: wiki}]"
    current = check(text, (WIKI,), {}).signed
    assert check(text, (NAMESAKE,), {}, current).signed == current
    assert check(text, (NAMESAKE,), {}, current, rebind=["wiki"]).signed.names == {"wiki": (NAMESAKE.id,)}
