"""When a mesh expects guests, and how its rules follow."""

import pytest

from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import known_entities
from smeg.model.settings.settings_in_force import SettingsInForce
from smeg.util.replacing import replace
from tests.mesh.worlds import quick_mesh

pytestmark = pytest.mark.slow


def facts_of(host):
    return host.dashboard.find("demo").facts


def test_members_list_addresses_only_while_a_guest_is_invited_or_present():
    world = quick_mesh(1, 2)
    admin, other = world.hosts

    def is_open_after(command, **arguments):
        answer = admin.ask(command, mesh="demo", **arguments)
        world.run(2)
        return effective_rules(facts_of(other)).is_open, answer

    assert is_open_after("invite", tags=["web"])[0]
    is_open, token = is_open_after("invite", tags=["guest"], member=True)
    assert not is_open
    assert is_open_after("cancel-token", token=token["id"])[0]
    assert not is_open_after("grant", node=other.name, tags=["guest"])[0]
    assert is_open_after("grant", revoke=True, node=other.name, tags=["guest"])[0]


def test_a_device_is_a_guest_before_its_tags_arrive_and_until_they_say_otherwise():
    world = quick_mesh(1, 2)
    admin, other = world.hosts
    admin.ask("add-device", mesh="demo", name="phone", wireguard="A" * 42 + "E=", tags=["guest"])
    world.run(2)

    facts = facts_of(other)
    untagged = replace(facts, settings=SettingsInForce(facts.mesh, {}, facts.settings.clock))
    assert untagged.guests == facts.guests == set(facts.devices)
    assert effective_rules(untagged).access(known_entities(untagged)).guests

    admin.ask("grant", mesh="demo", revoke=True, node="phone", tags=["guest"])
    world.run(2)
    assert not facts_of(other).guests
