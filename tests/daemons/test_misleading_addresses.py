"""A member publishes addresses at which it cannot be reached: that of its container bridge, which every host has, and
that of a router that lets nothing in. Others reach it all the same, over IPv4 and over IPv6."""

from typing import Literal

import pytest

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow

MESH = "home"
BRIDGE = {4: "172.17.0.1/16", 6: "fd17::1/64"}
NOWHERE = {4: "198.51.100.11", 6: "2001:db8::11"}


@pytest.mark.parametrize("family", [4, pytest.param(6, marks=pytest.mark.long)])
def test_a_member_is_found_among_addresses_that_lead_elsewhere(family: Literal[4, 6]) -> None:
    with make_world() as world:
        nodes = []
        for name in ("one", "two"):
            host = world.host(name)
            host.run(["ip", "link", "add", "docker0", "type", "bridge"])
            host.run(["ip", "address", "add", BRIDGE[family], "dev", "docker0"])
            host.run(["ip", "link", "set", "docker0", "up"])
            # Packets to this address are lost without an error.
            host.run(["ip", f"-{family}", "route", "add", NOWHERE[family], "dev", "eth0"])
            host.run(["ip", f"-{10 - family}", "address", "flush", "dev", "eth0"])
            named = [NOWHERE[family], BRIDGE[family].partition("/")[0], str(host.address(family))]
            nodes.append(Node(host, world.wireguard(), publicEndpoint=named))
        start_mesh(nodes, MESH)
        one, two = nodes
        address = two.address(MESH)
        wait_for("they ping each other", lambda: one.pings(address), 60)
        wait_for_value("the path", lambda: one.members(MESH)["two"]["path"], "direct", 30)
