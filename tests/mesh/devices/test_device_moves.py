"""An admin moves a device to another peer without asking the old one, and it keeps its identity and its rights."""

import pytest

from tests.recovery.home import Home

KEPT = ("name", "ipv4", "tags", "owner", "ends", "expires", "disabled", "options")


def phone(host):
    (row,) = host.shows("device", "list")["devices"]
    return row


def kept(host):
    return {field: phone(host).get(field) for field in KEPT}


def with_rights():
    world = Home(3)
    world.laptop.does("device", "renew", "phone", "--tag", "sales", "--expires", "90d", "--mtu", "1300")
    world.laptop.does("grant", "phone", "--lasts", "30d", "--owner", "eve")
    world.laptop.does("rules", "apply", "-", "--yes", input=f"allow: [{{from: phone, to: {world.nas.name}}}]")
    return world


@pytest.mark.slow
@pytest.mark.parametrize("is_local", [True, False])
def test_a_device_leaves_its_dead_peer_which_does_not_revive_it(is_local):
    world = with_rights()
    new = world.laptop if is_local else world.nas
    world.laptop.does("device", "disable", "phone")
    before = kept(world.laptop)
    world.web.crash()
    world.run(20)
    assert "--peer" in world.laptop.refuses("device", "renew", "phone")["hint"]
    world.laptop.does("device", "renew", "phone", "--peer", new.name)
    world.web.start()
    world.run(20)
    for host in world.hosts:
        assert (kept(host), phone(host)["first_peer"]) == (before, new.name)

    world.laptop.does("device", "enable", "phone")
    before = kept(world.laptop)
    for peer in (new, world.web):  # An ordinary renewal, and the way back.
        world.laptop.does("device", "renew", "phone", "--peer", peer.name)
        assert (kept(world.nas), phone(world.nas)["first_peer"]) == (before, peer.name)
        assert world.laptop.shows("rules", "show")["text"].count("phone") == 1
        assert world.nas.dashboard.rules("demo", world.nas.runtime.wall()).why("phone", world.nas.name, "80")["allowed"]


@pytest.mark.slow
def test_a_device_that_moves_while_it_is_expired_works_after_an_extension():
    world = Home(3)
    world.laptop.does("grant", "phone", "--lasts", "5s")
    world.run(10)
    world.laptop.does("device", "renew", "phone", "--peer", world.nas.name)
    assert phone(world.laptop)["disabled"]
    world.laptop.does("grant", "phone", "--lasts", "3d")
    assert not phone(world.laptop)["disabled"]


def test_only_an_admin_moves_a_device_and_a_removed_one_stays_removed():
    world = with_rights()
    assert world.nas.refuses("device", "renew", "phone", "--peer", world.nas.name)["code"] == "not-an-admin"
    world.web.does("device", "remove", "phone")
    assert world.laptop.refuses("device", "renew", "phone", "--peer", world.nas.name)["code"] == "unknown-static"


@pytest.mark.slow
def test_a_device_of_an_evicted_peer_keeps_what_admins_have_signed():
    world = with_rights()
    before = phone(world.laptop)
    world.laptop.does("evict", world.web.name, "--yes")
    moved = world.laptop.does("device", "renew", "phone", "--peer", world.nas.name)
    assert any("default options" in each for each in moved["warnings"])
    assert [phone(world.nas)[field] for field in ("tags", "ends")] == [before["tags"], before["ends"]]


@pytest.mark.slow
def test_a_recovery_undoes_a_move():
    world = with_rights()
    world.steal()
    world.laptop.does("device", "renew", "phone", "--peer", world.nas.name)
    world.recover("--readmit", "all")
    world.assert_restored()


@pytest.mark.slow
def test_a_device_that_moves_to_its_spare_is_told_that_it_has_none(tmp_path):
    world = Home(3)
    world.laptop.does("device", "renew", "phone", "--spare", world.nas.name, "--output", str(tmp_path / "a.conf"))
    moved = world.laptop.does("device", "renew", "phone", "--peer", world.nas.name)
    assert "phone has no spare any more; see --failover" in moved["warnings"]
