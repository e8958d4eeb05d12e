"""Hosts on slow links: packets take seconds, and none is lost."""

import os
import re

import pytest

from scenarios.real.underlay import Underlay
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for

MESH = "home"
ONE_WAY = 0.75
"""In seconds, as to an aircraft."""
QUEUED = 2.5
"""Seconds for a round trip through the full queue of a modem."""


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can read the frames of a link")
def test_a_far_host_joins_stays_a_peer_and_is_reached_directly() -> None:
    with make_world() as world:
        hosts = [world.host(name) for name in ("one", "other", "far")]
        underlay = Underlay(world, hosts, netem=False, can_delay=True)
        # With this role, the other members find out whether the host can be dialled.
        nodes = one, other, far = [Node(host, world.wireguard(), role="auto") for host in hosts]
        all_at_once(node.start for node in nodes)
        form_mesh([one, other], MESH)
        underlay.links.by_name[far.host.link].delays["far"] = ONE_WAY
        underlay.apply()

        far.call("join-mesh", token=one.call("invite", mesh=MESH)["token"])

        def found() -> bool:
            return bool(far.members(MESH)["far"].get("role_reason") == "it accepts incoming connections")

        def direct() -> bool:
            return [node.members(MESH)["far"]["path"] for node in (one, other)] == ["direct"] * 2

        wait_for("it knows that it accepts incoming connections", found, 60)
        wait_for("the tunnels answer", direct, 60)
        address = one.address(MESH)
        wait_for("it pings", lambda: far.host.run(["ping", "-c1", "-W4", address], check=False).returncode == 0, 20)
        for node in nodes:
            assert node.states(MESH) == dict.fromkeys(("one", "other", "far"), "alive")
            assert node.members(MESH)["far"]["role"] == "peer"


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can read the frames of a link")
def test_a_line_that_has_just_become_slow_loses_no_ping() -> None:
    """An upload fills the queue of a modem within seconds."""
    with make_world() as world:
        hosts = [world.host(name) for name in ("one", "other", "laptop")]
        underlay = Underlay(world, hosts, netem=False, can_delay=True)
        nodes = one, _, laptop = [Node(host, world.wireguard()) for host in hosts]
        all_at_once(node.start for node in nodes)
        form_mesh(nodes, MESH)
        address = laptop.address(MESH)
        wait_for("the laptop answers", lambda: one.pings(address), 30)

        underlay.links.by_name[laptop.host.link].delays["queue"] = QUEUED / 2
        underlay.apply()
        one.host.run(["ping", "-c3", "-W5", str(laptop.host.address(4))])
        output = one.host.run(["ping", "-n", "-c10", "-w30", address], timeout=40).stdout

        assert re.findall(r"icmp_seq=(\d+) ttl=", output) == [str(number) for number in range(1, 11)]
        row = one.members(MESH)["laptop"]
        assert (row["state"], row["path"]) == ("alive", "direct")
