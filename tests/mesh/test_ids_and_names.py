"""No name that a member takes for itself or a device redirects a command, or makes rules invalid."""

import os

import pytest

from scenarios.simulated.simulation import Host, World
from smeg.acl.signed_rules import rules_of
from smeg.documents.addresses import node_id
from smeg.documents.keys import wireguard_text
from smeg.documents.signed_settings import highest_versions
from smeg.util.replacing import replace
from tests.mesh.added_devices import save_devices
from tests.mesh.worlds import quick_mesh, refusal

pytestmark = pytest.mark.slow


def take_name(world: World, host: Host, how: str, name: str) -> None:
    if how == "alias":
        host.ask("put-alias", mesh="demo", alias=name)
    else:
        host.ask("add-device", mesh="demo", name=name, wireguard=wireguard_text(os.urandom(32)))
    world.run(1.0)


def signed_names(admin: Host) -> dict[str, tuple[str, ...]]:
    return dict(
        rules_of(highest_versions(admin.dashboard.find("demo").facts.settings.documents.values()).get("rules")).names
    )


@pytest.mark.parametrize(("how", "length"), [("alias", 12), ("alias", 52), ("device", 20)])
def test_an_id_means_its_owner_in_every_command(how: str, length: int) -> None:
    world = quick_mesh(1, 3)
    admin, good, bad = world.hosts
    owner = node_id(good.key)
    text = owner[:length]
    take_name(world, bad, how, text)
    admin.ask("rules-apply", mesh="demo", text=f"allow: [{{from: {text}}}]")
    world.run(1.0)
    assert signed_names(admin) == {text: (owner[:13],)}
    for command, more in (("grant", {"tags": ["ops"]}), ("admin-add", {}), ("admin-remove", {}), ("evict", {})):
        assert admin.ask(command, mesh="demo", node=text.upper(), **more)["node"] == owner
        world.run(1.0)

    # The id does not pass to the other member when its owner is gone, not even after a restart.
    admin.ask("rules-remove", mesh="demo")
    admin.kill()
    admin.start()
    world.run(2.0)
    for command in ("admin-add", "grant", "evict"):
        assert refusal(admin, command, node=text).code == "unknown-node"
    assert refusal(admin, "rules-apply", text=f"allow: [{{from: {text}}}]").code == "bad-rules"


def test_a_text_that_fits_a_name_and_something_else_is_refused_with_both() -> None:
    world = quick_mesh(2, 3)
    admin, good, bad = world.hosts
    take_name(world, bad, "alias", node_id(good.key)[:6])
    message = refusal(admin, "admin-add", node=node_id(good.key)[:6]).message
    assert all(node_id(host.key)[:12] in message for host in (good, bad))

    take_name(world, good, "device", "phone")
    take_name(world, bad, "alias", "phone")
    for command in ("evict", "grant"):
        message = refusal(admin, command, node="phone").message
        assert f"phone.{good.name}" in message
        assert node_id(bad.key)[:12] in message
    assert admin.ask("evict", mesh="demo", node=f"phone.{node_id(good.key)[:12]}")["peer"] == node_id(good.key)


def test_rules_stay_valid_whatever_names_a_member_takes() -> None:
    world = quick_mesh(3, 3)
    admin, good, bad = world.hosts
    text = f"groups: {{ops: [{good.name}]}}\nallow: [{{from: ops, ports: 22}}]\n"
    admin.ask("rules-apply", mesh="demo", text=text)
    take_name(world, bad, "alias", "ops")
    take_name(world, bad, "device", "phone")
    bad.kill()  # A daemon refuses the name of a member, so it comes from the disk.
    (stored,) = bad.disk.load().meshes
    save_devices(bad, (replace(stored.devices[0], name=good.name),))
    bad.start()
    world.run(30.0)
    admin.ask("rules-apply", mesh="demo", text=text.replace("22", "80"), replace=True)
    world.run(1.0)
    assert signed_names(admin) == {good.name: (node_id(good.key)[:13],)}
    rules = admin.dashboard.rules("demo", admin.runtime.wall())
    assert len(admin.dashboard.rules_preview("demo", admin.runtime.wall()).check(text)["warnings"]) == 2
    assert rules.why("ops", admin.name, "80")["from"] == good.name
