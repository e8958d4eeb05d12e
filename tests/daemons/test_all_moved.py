"""Two hosts get new addresses at the same moment, as with a new router at home. Neither knows where the other is now,
so they need a new invitation to find each other."""

from ipaddress import IPv4Address

import pytest

from tests.helpers.nodes import Node, form_mesh, make_world, wait_for

MESH = "home"


@pytest.mark.long
def test_a_new_invitation_brings_members_together_that_have_lost_each_other() -> None:
    with make_world() as world:
        one, two = (
            Node(world.host(name), world.wireguard(), role=None, publicEndpoint=None) for name in ("one", "two")
        )
        for node in (one, two):
            node.host.run(["ip", "-6", "address", "flush", "dev", "eth0"])
            node.start()
        form_mesh([one, two], MESH)
        address = two.address(MESH)
        wait_for("they ping each other", lambda: one.pings(address), 30)
        for node in (one, two):
            # Both are in another network now, so nobody is at the old addresses.
            moved = IPv4Address("192.168.178.1") + node.host.number
            node.host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
            node.host.run(["ip", "address", "add", f"{moved}/24", "dev", "eth0"])
            node.host.run(["ip", "route", "add", "default", "via", "192.168.178.1"])
        wait_for("each misses the other", lambda: one.states(MESH)["two"] == two.states(MESH)["one"] == "pruned", 60)
        wait_for("it names the remedy", lambda: "`smeg-cli up`" in str(two.call("status")["problems"]), 30)
        wait_for("it knows where it is", lambda: "192.168.178" in one.members(MESH)["one"]["endpoints"][0], 30)
        joined = two.call("join-mesh", token=one.call("invite", mesh=MESH)["token"])
        assert (joined["already"], joined["address"]) == (True, address)
        wait_for("they ping each other again", lambda: one.pings(address), 60)
