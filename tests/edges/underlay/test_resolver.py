"""The order in which a host tries the addresses of another host, tested on hosts of their own. Nothing is sent."""

from __future__ import annotations

import sys

from tests.helpers.nodes import make_world

ASK = """
import sys
from smeg.documents.endpoints import parse_endpoint
from smeg.edges.underlay.resolver import Resolver
endpoints = tuple(map(parse_endpoint, sys.argv[1:]))
print(*Resolver().in_order(endpoints, 0.0))
"""


def test_addresses_with_a_route_come_first() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
        output = host.run(
            [sys.executable, "-c", ASK, "198.51.100.1:51800", "[fd77::9]:51800", "198.51.100.2:51800"]
        ).stdout
    assert output.split() == ["[fd77::9]:51800", "198.51.100.1:51800", "198.51.100.2:51800"]


def test_behind_a_nat_for_ipv4_a_public_ipv6_address_comes_first() -> None:
    four, six = "192.88.99.1:51800", "[2002:c000:201::1]:51800"
    with make_world() as world:
        host = world.host("laptop")
        host.run(["ip", "route", "add", "default", "via", "10.77.0.9"])
        host.run(["ip", "route", "add", "default", "via", "fd77::9"])
        before = host.run([sys.executable, "-c", ASK, four, six]).stdout
        host.run(["ip", "address", "add", "2002:c000:202::2/64", "dev", "eth0", "nodad"])
        after = host.run([sys.executable, "-c", ASK, four, six]).stdout
    assert (before.split(), after.split()) == ([four, six], [six, four])


REFRESH = """
import pathlib, queue, time
from smeg.documents.endpoints import Endpoint
from smeg.edges.underlay.resolver import Resolver
resolver, news, name = Resolver(), queue.SimpleQueue(), (Endpoint("home.test", 1),)
resolver.listen(lambda: news.put(None))
hosts = pathlib.Path("/etc/hosts")
hosts.write_text("10.77.0.8 home.test")
resolver.endpoints(name, time.monotonic())
news.get(timeout=30)
hosts.write_text("10.77.0.9 home.test")
resolver.refresh(time.monotonic())
news.get(timeout=30)
print(*resolver.endpoints(name, time.monotonic()))
"""


def test_after_a_move_names_are_looked_up_before_they_are_needed() -> None:
    with make_world() as world:
        host = world.host("laptop")
        host.run(["sh", "-ec", "touch /run/hosts; mount --bind /run/hosts /etc/hosts"])
        assert host.run([sys.executable, "-c", REFRESH]).stdout.split() == ["10.77.0.9:1"]
