"""Only admins give tags to devices, and the tags belong to one device of one peer."""

from __future__ import annotations

from typing import Any

from scenarios.simulation import Host, World

from smeg.documents.keys import wireguard_text
from tests.local.worlds import formed_mesh, refusal

KEY = wireguard_text(b"p" * 32)


def seen(world: World, field: str) -> list[Any]:
    """A field of each device, as all hosts show it after a while."""
    world.run(5.0)
    first, *others = ([row[field] for row in host.dashboard.members("demo")["statics"]] for host in world.hosts)
    assert all(each == first for each in others)
    return first


def add(host: Host, **more: object) -> Any:
    return host.ask("add-device", mesh="demo", name="phone", wireguard=KEY, **more)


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


def test_tags_do_not_follow_a_key_to_another_peer_nor_come_back_with_it() -> None:
    world = formed_mesh(2)
    admin, plain = world.hosts
    add(admin, tags=["family"])
    admin.ask("delete-static", mesh="demo", name="phone")
    add(plain)
    assert seen(world, "tags") == [[]]
    plain.ask("delete-static", mesh="demo", name="phone")
    assert seen(world, "name") == []
    add(admin)
    assert seen(world, "tags") == [[]]
