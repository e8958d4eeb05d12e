"""A member that has replaced its WireGuard key keeps its interface, and stays reachable at its former address."""

import pytest

from tests.daemons.pings import Pings
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

MESH = "home"
NO_HANDSHAKES_OF_FORMER_KEY = """
table inet idle {
  chain out { type filter hook output priority 0; udp sport 51920 udp length 156 drop; }
}
"""
"""An idle member starts no handshake. A member that has just answered a ping would start a handshake after 15 s."""
DOCUMENTED_FIREWALL = """
table inet wall {
  chain in {
    type filter hook input priority 0; policy drop;
    ct state established,related accept; iifname { "lo", "smeg-home" } accept; meta l4proto ipv6-icmp accept;
    tcp dport { 51800, 51820 } accept; udp dport 51820 accept;
  }
}
"""


@pytest.mark.slow
@pytest.mark.parametrize("role", ["client", pytest.param("peer", marks=pytest.mark.long)])
def test_a_server_behind_a_firewall_keeps_its_interface_its_port_and_its_connections(role: str) -> None:
    with make_world() as world:
        server = Node(world.host("server"), world.wireguard(), role="peer")
        user = Node(world.host("user"), world.wireguard(), role=role)
        start_mesh([server, user], MESH)
        server.host.run(["nft", "-f", "-"], input=DOCUMENTED_FIREWALL)
        old = server.address(MESH)
        server.reconfigure(metricsListen=f"[{old}]:9478")
        wait_for("the server answers", lambda: user.pings(old), 20)
        connection = Pings(user.host, old)
        connection.wait_for_answers()

        new = server.ask("rotate-key", MESH)["address"]
        connection.wait_for_answers()
        connection.stop()
        answered = connection.answered()
        lost = max(answered) - min(answered) + 1 - len(answered)
        assert lost < 120, "WireGuard alone would notice the lost session after 15 s, or 150 pings"
        wait_for("the new address answers", lambda: user.pings(new), 10)
        wait_for("the metrics have moved", lambda: server.call("status")["metrics"] == f"[{new}]:9478", 10)

        server.cli("rotate-key", MESH, "--end-old")
        third = server.ask("rotate-key", MESH, "--overlap", "0s")["address"]
        wait_for("the server answers again", lambda: user.pings(third), 10)
        wait_for("one interface is left", lambda: server.interfaces() == ["smeg-home"], 10)


def test_the_former_address_answers_after_late_packets_drew_two_peers_to_each_other_as_relays() -> None:
    """Neither peer can then pass on a packet to the former key."""
    with make_world() as world:
        rekeyed, one, two = nodes = [Node(world.host(name), world.wireguard()) for name in ("rekeyed", "one", "two")]
        start_mesh(nodes, MESH)
        former_key = rekeyed.host.run(["wg", "show", f"smeg-{MESH}", "public-key"]).stdout.strip()
        former = rekeyed.ask("rotate-key", MESH)["former"]

        def is_reached() -> bool:
            return one.pings(former) and two.pings(former)

        wait_for("both reach the former address", is_reached, 30)
        wait_for("both reach the new address", lambda: all(n.pings(rekeyed.address(MESH)) for n in (one, two)), 30)
        rekeyed.host.run(["nft", "-f", "-"], input=NO_HANDSHAKES_OF_FORMER_KEY)
        for node, relay in ((one, two), (two, one)):
            endpoint = f"{relay.host.address(4)}:51820"
            node.host.run(["wg", "set", f"smeg-{MESH}", "peer", former_key, "endpoint", endpoint])
        wait_for("both reach the former address again", is_reached, 10)
