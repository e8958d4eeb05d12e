"""A laptop's default route moves to another address, while the former one stays assigned and leads nowhere."""

from __future__ import annotations

import re

import pytest

from scenarios.real.hosts import address
from scenarios.real.nat import FIREWALL
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
PINGS = 40
LOST_BEFORE_SUSPICION = 20
"""At ten pings a second, so many are lost before a tunnel is even suspected."""
DEAD_UPLINK = """
table inet uplink {{
  chain out {{
    type filter hook postrouting priority 0
    oifname "eth0" {ip} saddr {former} meta l4proto {{ tcp, udp }} drop
  }}
}}
"""


def use_as_source(host, family, source):
    """Add an address without a subnet, and make it the source address of the default route."""
    host.run(["ip", "address", "add", str(source), "dev", "eth0", *(["nodad"] if family == 6 else [])])
    host.run(["ip", f"-{family}", "route", "replace", "default", "dev", "eth0", "src", str(source)])


@pytest.mark.parametrize("family", [4, 6])
def test_a_direct_path_is_left_before_it_times_out_and_punched_again(family) -> None:
    need("nft")
    with make_world() as world:
        server = Node(world.host("server"), world.wireguard(), family)
        hosts = world.host("laptop"), world.host("desktop")
        laptop, desktop = (Node(host, world.wireguard(), role="client", publicEndpoint=None) for host in hosts)
        former, new = laptop.host.address(family), address(200, family)
        laptop.host.run(["ip", "address", "flush", "dev", "eth0", "scope", "global"])
        use_as_source(laptop.host, family, former)
        for host in hosts:
            host.run(["nft", "-f", "-"], input=FIREWALL)
        start_mesh([server, laptop, desktop], MESH)
        target = desktop.address(MESH)

        def is_direct_from(source) -> bool:
            is_answered = laptop.pings(target)
            endpoints = desktop.host.run(["wg", "show", f"smeg-{MESH}", "endpoints"]).stdout
            is_at_source = re.search(rf"{re.escape(str(source))}\]?:", endpoints) is not None
            return is_answered and is_at_source and laptop.members(MESH)[desktop.name]["path"] == "direct"

        wait_for("the path is direct", lambda: is_direct_from(former), 60)
        # The source address of a new path is noted at the next poll.
        laptop.host.run(["ping", "-c10", "-i0.1", target])
        rules = DEAD_UPLINK.format(ip="ip" if family == 4 else "ip6", former=former)
        laptop.host.run(["nft", "-f", "-"], input=rules)
        # An address that the laptop had before would have been probed, and so be open in the desktop's firewall.
        use_as_source(laptop.host, family, new)

        answers = laptop.host.run(["ping", f"-c{PINGS}", "-i0.1", "-W1", target], check=False).stdout
        assert PINGS - answers.count("bytes from") < LOST_BEFORE_SUSPICION, answers
        wait_for("the path is direct again", lambda: is_direct_from(new), 60)
