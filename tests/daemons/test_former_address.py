"""A member that has replaced its WireGuard key stays reachable at its former address after its paths have changed."""

from __future__ import annotations

from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

MESH = "home"
NO_HANDSHAKES_OF_FORMER_KEY = """
table inet idle {
  chain out { type filter hook output priority 0; udp sport 51820 udp length 156 drop; }
}
"""
"""An idle member starts no handshake. A member that has just answered a ping would start a handshake after 15 s."""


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
