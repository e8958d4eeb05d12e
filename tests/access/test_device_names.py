"""A new device needs a name that no member and no other device has."""

import pytest

from tests.access.company import Company
from tests.access.namesakes import with_two_phones
from tests.mesh.worlds import refusal

pytestmark = pytest.mark.slow
ENDPOINT = "--endpoint", "192.0.2.1"


def test_a_name_in_use_is_refused_until_the_hint_is_followed():
    world = Company(3)
    admin, holder, peer = world.hosts
    world.hire(holder)
    world.hire(peer)
    for name in ("phone", "disabled", "expired"):
        holder.add_device(name)
    holder.does("device", "disable", "disabled")
    admin.does("grant", "expired", "--lasts", "1m")
    world.run(70)

    for name in ("Phone", "disabled", "expired", "host2"):
        errors = [host.refuses("device", "add", name, "--peer", "host3", *ENDPOINT) for host in (admin, peer)]
        assert all(error["code"] == "name-taken" and "host2" in error["message"] for error in errors)
        assert refusal(peer, "add-static", name=name, wireguard=peer.new_key()).code == "name-taken"
    assert peer.disk.load().meshes[0].devices == ()

    hint = peer.refuses("device", "add", "phone", *ENDPOINT)["hint"]
    assert "bans that device for good" in hint
    admin.does(*hint.split("`")[1].split()[1:])
    peer.add_device("phone")


def test_namesakes_from_a_partition_can_be_renewed():
    admin, peer = with_two_phones()
    assert peer.renew_device("phone") != admin.renew_device("phone.host1")
