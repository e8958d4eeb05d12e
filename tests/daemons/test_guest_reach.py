"""With real tunnels and a bridge, `invite --reach` limits the guest, and nobody else."""

import json

import pytest

from tests.released.network import Node, side_by_side


@pytest.mark.long
def test_only_the_guest_is_limited(world):
    admin = Node(world.host("admin"), world.wireguard())
    nas = Node(world.host("nas"), world.wireguard(), advertiseRoutes=True)
    far = Node(world.host("far"), world.wireguard())
    guest = Node(world.host("guest"), world.wireguard())
    nodes = admin, nas, far, guest
    side_by_side(*(node.start for node in nodes))
    admin.call("new-mesh", name="home")
    far.call("new-mesh", name="work")
    nas.join("home", admin)
    nas.join("work", far)
    admin_address = admin.members("home")["admin"]["address"]
    far.wait_until_it_pings(admin_address)

    invite = "invite", "home", "--owner", "priya", "--lasts", "30d", "--reach", "nas:icmp"
    error = json.loads(admin.cli("--json", *invite).stdout)["error"]
    assert (error["code"], error["message"][-4:]) == ("guest-reaches-bridged", "work")
    assert admin.call("rules", mesh="home")["text"] is None

    guest.ask("join-mesh", admin.ask(*invite, "--yes", "--code")["code"])
    guest.wait_until_it_pings(admin.members("home")["nas"]["address"])
    admin.wait_until_it_pings(guest.members("home")["guest"]["address"])  # So their tunnel works.
    assert guest.host.run(["ping", "-c2", "-W1", admin_address], check=False).returncode == 1
    for node in (nas, far):
        node.wait_until_it_pings(admin_address)
    side_by_side(*(node.stop for node in nodes))
