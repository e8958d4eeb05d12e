"""Only admins give tags to devices, and the tags belong to one device of one peer."""

import pytest

from tests.mesh.added_devices import KEY, add, seen
from tests.mesh.worlds import formed_mesh, refusal


@pytest.mark.slow
def test_a_device_has_its_address_and_its_tags_on_all_members() -> None:
    world = formed_mesh(3)
    admin, plain, _ = world.hosts
    assert not any(row.get("ipv4") for row in plain.dashboard.members("demo")["members"])
    added = add(admin, tags=["Family", "kids"])
    assert seen(world, "ipv4") == [added["ipv4"]]
    assert seen(world, "tags") == [["family", "kids"]]
    assert all(row.get("ipv4") for row in plain.dashboard.members("demo")["members"])
    assert admin.ask("grant", mesh="demo", node="phone", tags=["kids"], revoke=True)["tags"] == ["family"]
    assert seen(world, "tags") == [["family"]]
    assert refusal(admin, "grant", node="phone", exit=True).code == "bad-argument"
    admin.ask("set-ipv4", mesh="demo", range="172.20.0.0/16")
    assert seen(world, "ipv4") == [None]
    assert "172.20.0.0/16" in seen(world, "ipv4_problem")[0]


def test_a_plain_peer_gets_tags_for_its_device_only_from_an_admin() -> None:
    world = formed_mesh(2)
    admin, plain = world.hosts
    assert refusal(plain, "add-device", name="phone", wireguard=KEY, tags=["family"]).code == "not-an-admin"
    assert seen(world, "name") == []
    add(plain)
    assert seen(world, "tags") == [[]]
    assert refusal(plain, "grant", node="phone", tags=["family"]).code == "not-an-admin"
    admin.ask("grant", mesh="demo", node="phone", tags=["family"])
    assert seen(world, "tags") == [["family"]]


@pytest.mark.slow
def test_tags_do_not_follow_a_key_to_another_peer_nor_come_back_with_it() -> None:
    world = formed_mesh(2)
    admin, plain = world.hosts
    add(admin, tags=["family"])
    admin.ask("delete-static", mesh="demo", name="phone")
    assert seen(world, "name") == []
    add(plain)
    assert seen(world, "tags") == [[]]
    plain.ask("delete-static", mesh="demo", name="phone")
    assert seen(world, "name") == []
    add(admin)
    assert seen(world, "tags") == [[]]
