"""Two nodes behind a router ask it to open their ports with PCP, NAT-PMP or UPnP. Then others can dial them."""

import re

import pytest

from tests.daemons.natted import Nat
from tests.daemons.port_mapping_router import OUTSIDE, PROTOCOLS, OpeningRouter
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

MESH = "home"
DATAGRAMS = f"""
table inet datagrams {{
  chain in {{
    type filter hook input priority 0
    ip saddr {OUTSIDE.format(1)} udp dport 51800 counter
  }}
}}
"""
"""Counts the heartbeats that come from outside as datagrams."""


@pytest.mark.long
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_nodes_behind_a_router_have_it_open_ports_and_are_peers(protocol: str) -> None:
    with make_world() as world:
        backend = world.wireguard()
        peer = Node(world.host("peer"), backend, publicEndpoint=OUTSIDE.format(1))
        nat = Nat(world, 1)
        second = world.host("second")
        nat.add_host(second)
        inner = [Node(host, backend, role="auto", portMapping=True) for host in (nat.host, second)]
        peer.host.run(["ip", "address", "flush", "dev", "eth0"])
        peer.host.run(["ip", "address", "add", f"{OUTSIDE.format(1)}/24", "dev", "eth0"])
        router = OpeningRouter(nat, protocol)
        router.start(2)
        for node in inner:
            node.host.run(["nft", "-f", "-"], input=DATAGRAMS)
        start_mesh([peer, *inner], MESH)

        def dialled() -> bool:
            return all(
                node.members(MESH)[node.name]["role_reason"] == "it accepts incoming connections" for node in inner
            )

        wait_for("others can dial both", dialled, 60)
        wait_for("the peer reaches both", lambda: all(peer.pings(node.address(MESH)) for node in inner), 30)

        def beats_come() -> bool:
            counters = [node.host.run(["nft", "list", "table", "inet", "datagrams"]).stdout for node in inner]
            return all(re.search("packets [1-9]", counter) for counter in counters)

        wait_for("heartbeats come as datagrams", beats_come, 60)

        router.start(3)

        def published() -> list[list[str]]:
            return [peer.members(MESH)[node.name]["endpoints"] for node in inner]

        def moved() -> bool:
            return all(
                OUTSIDE.format(3) in str(endpoints) and OUTSIDE.format(2) not in str(endpoints)
                for endpoints in published()
            )

        wait_for("both publish the new address of the router", moved, 40)
        wait_for("the peer reaches both there", lambda: all(peer.pings(node.address(MESH)) for node in inner), 40)

        for node in inner:
            node.stop()
        assert not router.opened()
