"""Which device a command means, if several have its name or no peer lists it."""

import pytest

from tests.access.company import Company
from tests.access.namesakes import with_two_phones
from tests.mesh.added_devices import save_devices

pytestmark = pytest.mark.slow


def phones(host):
    """Whether each peer's phone is disabled."""
    return {row["first_peer"]: row["disabled"] for row in host.does("device", "list")["devices"]}


def test_an_admin_refuses_a_name_that_its_own_device_shares():
    admin, _ = with_two_phones()
    for command in ("remove", "renew", "disable", "enable"):
        error = admin.refuses("device", command, "Phone")
        assert (error["code"], error["hint"]) == ("ambiguous-node", "choose one of phone.host1, phone.host2")
    admin.does("device", "disable", "phone.host1")
    assert phones(admin) == {"host1": True, "host2": False}
    assert not admin.does("device", "remove", "phone.host1")["evicted"]
    assert phones(admin) == {"host2": False}


def test_an_admin_refuses_the_name_of_its_own_unserved_device_too():
    admin, _ = with_two_phones()
    admin.does("grant", "host1", "--role", "client")
    assert admin.world.run(30, lambda: len(admin.view.facts.devices) == 1)
    assert admin.refuses("device", "remove", "phone")["hint"] == "choose one of phone.host1, phone.host2"


def test_another_peer_means_its_own_device_even_after_an_admin_has_left():
    admin, peer, deputy = with_two_phones(3)
    admin.world.hire(deputy)
    admin.does("admin", "add", deputy.name)
    deputy.leave()
    peer.does("device", "disable", "phone")
    assert phones(admin) == {"host1": False, "host2": True}
    peer.does("device", "remove", "phone")
    assert phones(admin) == {"host1": False}


def test_a_device_that_its_peer_hides_is_banned():
    world = Company(2)
    admin, peer = world.hosts
    world.hire(peer)
    phone = peer.add_device("phone")
    admin.does("grant", "phone", "--owner", "ada")
    devices = peer.disk.load().meshes[0].devices

    def restart_with(saved):
        peer.kill()
        save_devices(peer, saved)
        peer.start()
        world.run(20)

    restart_with(())
    assert "run this on an admin" in peer.refuses("device", "remove", "phone")["hint"]
    assert admin.does("device", "remove", "phone")["address"] == phone
    restart_with(devices)
    assert (phones(admin), peer.ports_for(phone)) == ({}, None)
