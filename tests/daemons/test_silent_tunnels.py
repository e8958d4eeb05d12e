"""Real daemons say why their tunnel is silent, and get over a clock that went back."""

import base64
import os
import sys
import time

import pytest

from smeg.documents.keys import Secret, x25519_public
from smeg.paths.initiation import ENTROPY_BYTES, initiation
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow
MESH = "home"
INTERFACE = f"smeg-{MESH}"
DROP = "table inet blocked {{ chain drops {{ type filter hook {} priority 0; {} meta l4proto udp drop; }}; }}"
SEND = """
import socket, sys
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sender.settimeout(0.5)
for _ in range(100):
    sender.sendto(bytes.fromhex(sys.argv[1]), (sys.argv[2], 51820))
    try:
        sys.exit(len(sender.recv(200)) != 92)
    except TimeoutError:
        pass
sys.exit("WireGuard does not answer")
"""


@pytest.fixture
def nodes():
    need("nft")
    need("wg")
    with make_world() as world:
        made = [Node(world.host(name), world.wireguard()) for name in ("asker", "server", "third")]
        start_mesh(made, MESH)
        yield made


def is_direct_to_all(node, nodes):
    is_answered = all(node.pings(other.address(MESH)) for other in nodes if other is not node)
    return is_answered and {row["path"] for row in node.members(MESH).values()} == {"self", "direct"}


@pytest.mark.parametrize(
    ("hook", "field", "cause"),
    [
        ("input", "saddr", "this host's packets do not arrive at UDP port 51820 of server"),
        ("output", "daddr", "server receives this host's packets, but its answers do not arrive here"),
    ],
)
def test_why_names_the_direction_in_which_a_firewall_drops_packets(nodes, hook, field, cause):
    asker, server, _ = nodes
    address = server.address(MESH)
    # Before another peer has answered by UDP, a silent tunnel would rightly fall back to TCP instead.
    wait_for("all tunnels are direct", lambda: all(is_direct_to_all(node, nodes) for node in nodes), 30)
    for header, family in (("ip", 4), ("ip6", 6)):
        server.host.run(["nft", DROP.format(hook, f"{header} {field} {asker.host.address(family)}")])
    wait_for("a third peer relays", lambda: asker.pings(address) and "relay" in asker.members(MESH)["server"], 60)
    wait_for("the cause is named", lambda: cause in asker.members(MESH)["server"].get("reason", ""), 60)
    wait_for("the detour still works", lambda: asker.pings(address), 10)
    server.host.run(["nft", "delete table inet blocked"])
    wait_for("the reason is gone", lambda: "reason" not in asker.members(MESH)["server"], 90)


def private_key(node):
    return Secret(base64.b64decode(node.host.run(["wg", "show", INTERFACE, "private-key"]).stdout))


@pytest.mark.long
def test_a_client_whose_last_handshake_was_an_hour_ahead_reaches_its_relay_again():
    """For the relay's WireGuard, the clock of the client has gone back. The relay cannot begin a handshake itself,
    because it has followed that last handshake to a port that is closed."""
    need("wg")
    with make_world() as world:
        relay = Node(world.host("relay"), world.wireguard())
        client = Node(world.host("client"), world.wireguard(), role="client", presharedKeys=False)
        start_mesh([relay, client], MESH)
        address = relay.address(MESH)
        wait_for("the tunnel works", lambda: client.pings(address), 30)
        relay_key = x25519_public(private_key(relay))
        ahead = initiation(private_key(client), relay_key, time.time() + 3600, os.urandom(ENTROPY_BYTES))
        client.stop()
        client.host.run([sys.executable, "-c", SEND, ahead.hex(), str(relay.host.address(4))])
        client.start()
        wait_for("the tunnel works again", lambda: client.pings(address), 60)
        wait_for("it uses UDP", lambda: client.members(MESH)["relay"]["path"] == "direct", 60)
