"""A renewed device keeps its identity and its rights, or else nothing changes."""

import pytest

from smeg.documents.keys import wireguard_text
from tests.mesh.added_devices import KEY, add, seen
from tests.mesh.worlds import DAY, formed_mesh, refusal

NEW = {"name": "phone", "wireguard": wireguard_text(b"n" * 32)}


def allow(world, source, **more):
    world.run(5)
    world.hosts[0].ask("rules-apply", mesh="demo", text=f"allow:\n- {{from: '{source}', to: all}}\n", **more)
    world.run(5)


def events(host):
    return [row["kind"] for row in host.dashboard.events(None, None, None, 999)["events"] if row["name"] == "phone"]


@pytest.mark.slow
def test_an_admin_carries_everything_over_to_the_new_key():
    world = formed_mesh(2)
    admin, plain = world.hosts
    added = add(admin, tags=["family"], expires=DAY)
    allow(world, "phone")
    assert refusal(admin, "renew-device", name="phone", wireguard=KEY).code == "key-taken"
    admin.ask("renew-device", mesh="demo", **NEW)
    expected = {**NEW, "ipv4": added["ipv4"], "expires": added["expires"], "tags": ["family"]}
    assert {field: seen(world, field)[0] for field in expected} == expected
    assert plain.dashboard.rules("demo", plain.runtime.wall()).why("phone", plain.name, "80")["allowed"]
    assert events(admin) == events(plain) == ["device-added", "device-renewed"]
    plain.crash()
    plain.start()
    world.run(5)
    assert events(plain) == []


@pytest.mark.slow
@pytest.mark.parametrize("right", ["tags", "rules"])
def test_another_peer_does_not_renew_a_device_that_would_lose_rights(right):
    world = formed_mesh(2)
    admin, plain = world.hosts
    add(plain)
    allow(world, "phone" if right == "rules" else "all")
    if right == "tags":
        admin.ask("grant", mesh="demo", node="phone", tags=["family"])
        world.run(5)
    assert right in refusal(plain, "renew-device", **NEW).message
    assert seen(world, "wireguard") == [KEY]


def test_rules_on_trial_or_with_the_old_address_have_to_be_settled_first():
    world = formed_mesh(1)
    (admin,) = world.hosts
    address = add(admin)["address"]
    allow(world, "phone")
    allow(world, "all", trial=600, replace=True)
    assert refusal(admin, "renew-device", **NEW).code == "rules-on-trial"
    admin.ask("rules-confirm", mesh="demo")
    allow(world, address, replace=True)
    assert address in refusal(admin, "renew-device", **NEW).message


def test_a_disabled_device_stays_disabled():
    world = formed_mesh(2)
    _, plain = world.hosts
    add(plain)
    plain.ask("disable-device", mesh="demo", name="phone")
    plain.ask("renew-device", mesh="demo", **NEW)
    assert seen(world, "disabled") == [True]
