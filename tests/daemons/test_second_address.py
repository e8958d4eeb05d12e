"""A server with a floating address relays between clients whose firewalls accept only answers."""

import signal
from typing import Literal

import pytest

from scenarios.real.nat import FIREWALL
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, all_at_once, make_world, need_rewriting, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.long]

MESH = "home"
FLOATING = {4: "10.79.0.3", 6: "fd79::3"}


@pytest.mark.parametrize("family", [4, 6])
def test_clients_at_different_addresses_of_their_relay_reach_each_other(family: Literal[4, 6]) -> None:
    need("nft")
    with make_world() as world:
        hosts, floating = [world.host(name) for name in ("server", "one", "two", "three")], FLOATING[family]
        first = str(hosts[0].address(family))
        need_rewriting(hosts[0])
        hosts[0].run(["ip", "address", "add", floating, "dev", "lo"])
        server = Node(hosts[0], world.wireguard(), publicEndpoint=[floating, first])
        one, two, three = clients = [Node(host, world.wireguard(), family, role="client") for host in hosts[1:]]
        for client in clients:
            client.host.run(["ip", "route", "add", floating, "via", first])
            client.host.run(["nft", "-f", "-"], input=FIREWALL)
            # Each client hears only one address of the server, and no other client.
            others = f"iifname eth0 ip{'6' * (family == 6)} saddr != {first if client is one else floating}"
            rule = f"{others} meta l4proto {{ tcp, udp }} drop"
            client.host.run(["nft", f"insert rule inet filter in {rule}"])
            other_family = f"iifname eth0 meta nfproto != ipv{family} meta l4proto {{ tcp, udp }} drop"
            client.host.run(["nft", f"insert rule inet filter in {other_family}"])
        all_at_once(node.start for node in (server, *clients))
        server.call("new-mesh", name=MESH)
        for client in clients:
            client.call("join-mesh", token=server.call("invite", mesh=MESH)["token"])
            wait_for("it reaches the server", lambda client=client: client.pings(server.address(MESH)), 30)

        def in_kernel() -> bool:
            rules = server.host.run(["nft", "list", "ruleset"]).stdout
            return all(f"saddr set {address} " in rules for address in (first, floating))

        wait_for("the daemon relays", lambda: one.pings(two.address(MESH)), 30)
        wait_for("the kernel takes over", lambda: one.pings(two.address(MESH)) and in_kernel(), 30)
        server.stop(signal.SIGUSR1)
        assert one.pings(two.address(MESH))
        server.start()
        wait_for("the new daemon finds the address of an idle client", lambda: one.pings(three.address(MESH)), 30)
        assert server.members(MESH)["three"]["path"] != "tcp"
