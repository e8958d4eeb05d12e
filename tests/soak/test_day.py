"""Two daemons live for a day, and do not keep growing. This is meant for the quick clock: see
`docs/internals/testing.md`."""

import os
import time

import pytest

from tests.helpers.nodes import Node, start_mesh, wait_for, wait_until_all_alive
from tests.soak.resources import Samples
from tests.soak.story import Story

HOURS = int(os.environ.get("SMEG_SOAK_HOURS") or 0)
ROUNDS_PER_HOUR = 2
OFFLINE_SECONDS = 30
FEATURES = {"hostsFile": "/run/home/hosts", "metricsListen": 9478, "dnsAddress": "::1", "heartBeatInterval": None}


@pytest.mark.kernel
@pytest.mark.skipif(not HOURS, reason="`make soak-day` runs this test")
@pytest.mark.timeout(2 * 3600 * HOURS)
def test_two_daemons_do_not_keep_growing_in_a_day(world) -> None:
    peer, client = nodes = [Node(world.host(role), "kernel", role=role, **FEATURES) for role in ("peer", "client")]
    gateway, story = world.host("gateway"), Story()
    for node in nodes:
        (node.host.folder / "hosts").touch()
        node.host.run(["ip", "route", "add", "default", "via", str(gateway.address(4))])
    peer.host.run(["ip", "address", "add", "2001:db8:7::1/64", "dev", "eth0"])
    start_mesh(nodes, "home")
    peer.cli("share", "2001:db8:7::/64")
    peer.cli_in_process("exit", "offer")
    wait_for("the client knows the exit", lambda: bool(client.call("exits")["exits"]), 20)
    client.cli("exit", "use")
    samples = Samples(story)
    for number in range(1, HOURS * ROUNDS_PER_HOUR + 1):
        world.run(["ip", "link", "set", client.host.link, "down"])
        peer.call("rules-apply", mesh="home", text=f"allow: [{{from: client}}, {{from: peer, ports: {number}}}]")
        peer.call("put-alias", mesh="home", alias=f"web-{number}")
        peer.cli_in_process("device", "add", "phone")
        time.sleep(OFFLINE_SECONDS)
        world.run(["ip", "link", "set", client.host.link, "up"])
        time.sleep(3600 / ROUNDS_PER_HOUR - OFFLINE_SECONDS)
        peer.cli_in_process("device", "remove", "phone")
        wait_until_all_alive(nodes, "home")
        wait_for("the client reaches the shared network", lambda: client.pings("2001:db8:7::1"), 20)
        for node in nodes:
            assert "Traceback" not in node.log()
            samples.take(node)
    samples.check_growth()
