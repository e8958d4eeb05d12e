"""A relay forwards handshakes and data while its WireGuard device actor is blocked in a call."""

import sys
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for

BLOCKABLE = """
import os, sys
from actors.program import main
from actors.wireguard_device.interface import Interface

def blockable(self, wanted, apply=Interface.apply):
    if os.path.exists("/run/home/block"):
        open("/run/home/blocked", "w").close()
        open("/run/home/block").close()
    return apply(self, wanted)

Interface.apply = blockable
del sys.argv[0]
sys.exit(main())
"""
"""Runs a daemon whose next reconfiguration never ends, once there is a FIFO `block`."""
ONLY_RELAY = "table inet edge {{ chain in {{ type filter hook input priority 0; iif eth0 meta l4proto udp {}; }}; }}"


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        yield made


@pytest.mark.parametrize("family", [4, pytest.param(6, marks=pytest.mark.slow)])
@pytest.mark.slow
def test_two_clients_connect_while_the_interface_of_their_relay_is_reconfigured(world: World, family: int) -> None:
    relay = Node(world.host("relay"), world.wireguard(), family)
    one, two = clients = [Node(world.host(name), world.wireguard(), family, role="client") for name in ("one", "two")]
    rules = (
        f"{'ip' if family == 4 else 'ip6'} saddr {relay.host.address(family)} accept; iif eth0 meta l4proto udp drop"
    )
    for client in clients:
        client.host.run(["nft", "-f", "-"], input=ONLY_RELAY.format(rules))
    all_at_once([lambda: relay.start(sys.executable, "-c", BLOCKABLE), one.start, two.start])
    form_mesh([relay, *clients], "home")
    address = two.address("home")
    wait_for("the relay knows both endpoints", lambda: one.pings(address), 20)

    relay.host.run(["mkfifo", "block"])
    relay.reconfigure(mtu=1400)
    wait_for("the reconfiguration hangs", (relay.host.folder / "blocked").exists, 5)

    # Without its session, the client needs a new handshake.
    key = two.host.run(["wg", "show", "smeg-home", "public-key"]).stdout.strip()
    end_session = """
    saved=$(wg showconf smeg-home)
    wg set smeg-home peer "$0" remove
    echo "$saved" | wg syncconf smeg-home /dev/stdin
    """
    one.host.run(["sh", "-ec", end_session, key])
    wait_for("the clients exchange packets", lambda: one.pings(address), 10)
