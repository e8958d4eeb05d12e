"""Conflicts between temporary and permanent machines: who gets the name, and what `status` says."""

import pytest

from smeg.documents.keys import wireguard_text
from tests.access.company import Company
from tests.mesh.worlds import refusal

pytestmark = pytest.mark.slow
GUEST = ("--lasts", "1d")


def hire(world, index, name, *options):
    host = world.hosts[index]
    host.reset(name)
    world.hire(host, *options)
    world.run(6)
    return host


def configure_name(host, name):
    host.kill()
    host.configured_name = name
    host.start()
    host.world.run(15)


def holders(host, label):
    return host.view.refreshed_names().members_named(label)


def notes(host, code):
    status = host.dashboard.status(None, host.runtime.now())
    return " ".join(f"{each['message']}; {each['hint']}" for each in status["notes"] if each["code"] == code)


def test_a_laptop_that_returns_as_a_guest_learns_how_to_get_its_name():
    world = Company(3)
    admin, old = world.hosts[0], hire(world, 1, "laptop")
    old.crash()
    new = hire(world, 2, "laptop", *GUEST)
    assert world.run(120, lambda: old.key in admin.view.pruned and old.key in new.view.pruned)
    assert holders(admin, "laptop") == (old.key,)
    remedy = f"smeg-cli evict demo {old.id[:12]}"
    assert "because this node is temporary" in notes(new, "name-shared")
    assert f"smeg-cli forget demo {old.id[:12]}" in notes(new, "name-shared")
    assert remedy in notes(admin, "name-conflict")
    assert admin.dashboard.why("laptop", 0)["destination"] == str(admin.view.table[old.key].address)
    admin.do("evict", node=old.id)
    world.run(5)
    assert holders(admin, "laptop") == (new.key,)
    assert notes(new, "name-shared") + notes(admin, "name-conflict") == ""


@pytest.mark.parametrize("is_alias", [False, True])
def test_a_permanent_newcomer_yields_until_the_guest_gives_the_name_up(is_alias):
    world = Company(3)
    admin, guest = world.hosts[0], hire(world, 1, "guest" if is_alias else "web", *GUEST)
    if is_alias:
        guest.does("put-alias", "demo", "web")
    server = hire(world, 2, "web")
    assert holders(admin, "web") == (guest.key,)
    guest.does("put-alias", "demo", "other")
    configure_name(guest, "other")
    assert server.view.table[server.key].record.earlier_holders == ()
    server.crash()
    configure_name(guest, "web")
    assert world.run(120, lambda: server.key in admin.view.pruned)
    assert holders(admin, "web") == (server.key,)


def test_an_admin_pins_a_contested_name_to_one_of_its_claimants():
    world = Company(3)
    admin, _, second = world.hosts[0], hire(world, 1, "web"), hire(world, 2, "web")
    assert "name add demo web ID" in notes(admin, "name-conflict")
    assert not notes(second, "name-conflict")
    assert refusal(admin, "add-name", name="web", target=admin.id).code == "name-taken"
    admin.do("add-name", name="web", target=second.id)
    world.run(3)
    assert (holders(admin, "web"), notes(admin, "name-conflict")) == ((second.key,), "")


def test_a_guest_and_a_device_take_nothing_from_each_other():
    world = Company(2)
    admin, guest = world.hosts[0], hire(world, 1, "guest", *GUEST)
    assert refusal(admin, "add-device", name="guest", wireguard=wireguard_text(b"k" * 32)).code == "name-taken"
    admin.add_device("mac")
    configure_name(guest, "mac")
    assert holders(admin, "mac") == ()
    assert "resolves to the device mac.host1" in notes(guest, "name-shared")
    assert f"not to mac {guest.id[:12]} (temporary)" in notes(admin, "name-conflict")
    assert refusal(admin, "add-name", name="mac", target="mac").code == "name-taken"
    assert admin.refuses("why", "mac")["code"] == "ambiguous-node"


def test_an_invitation_for_a_guest_warns_of_the_default_role():
    admin = Company(1).hosts[0]
    said = [admin.cli("invite", *each).stderr for each in (GUEST, (*GUEST, "--role", "peer"), ())]
    assert ["new machine can become a peer" in each for each in said] == [True, False, False]


@pytest.mark.parametrize("command", ["evict", "forget", "leave-mesh", "grant"])
def test_a_command_that_moves_a_name_says_so(command):
    world = Company(4)
    admin, server, guest = world.hosts[0], hire(world, 1, "wiki"), hire(world, 2, "guest", *GUEST)
    hire(world, 3, "other")
    configure_name(guest, "wiki")
    assert not admin.does("grant", guest.id, "--lasts", "2d")["warnings"]
    server.does("put-alias", "demo", "docs")
    if command in ("forget", "grant"):
        server.crash()
        assert world.run(120, lambda: server.key in admin.view.pruned)
    host, words = (server, ["demo"]) if command == "leave-mesh" else (admin, [server.id])
    said = host.cli(command, *words, *(GUEST if command == "grant" else ())).stderr
    world.run(5)
    assert holders(admin, "wiki") == (guest.key,)
    assert f"wiki resolves to wiki {guest.id[:12]} (temporary)" in said
    assert "docs" not in said
