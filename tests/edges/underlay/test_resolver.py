"""The order in which a host tries the addresses of another host, tested on hosts of their own. Nothing is sent."""

from __future__ import annotations

import math
import queue
import time
from pathlib import Path

from smeg.documents.endpoints import Endpoint
from smeg.edges.underlay.resolver import MIN_REFRESH_INTERVAL, Resolver
from tests.edges.underlay.lookups import dialling_order, endpoints_after_a_refresh
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world


def test_addresses_with_a_route_come_first() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
        order = call_on(host, dialling_order, "198.51.100.1:51800", "[fd77::9]:51800", "198.51.100.2:51800")
    assert order == ["[fd77::9]:51800", "198.51.100.1:51800", "198.51.100.2:51800"]


def test_behind_a_nat_for_ipv4_a_public_ipv6_address_comes_first() -> None:
    four, six = "192.88.99.1:51800", "[2002:c000:201::1]:51800"
    with make_world() as world:
        host = world.host("laptop")
        host.run(["ip", "route", "add", "default", "via", "10.77.0.9"])
        host.run(["ip", "route", "add", "default", "via", "fd77::9"])
        before = call_on(host, dialling_order, four, six)
        host.run(["ip", "address", "add", "2002:c000:202::2/64", "dev", "eth0", "nodad"])
        after = call_on(host, dialling_order, four, six)
    assert (before, after) == ([four, six], [six, four])


def test_after_a_move_names_are_looked_up_before_they_are_needed() -> None:
    with make_world() as world:
        host = world.host("laptop")
        host.run(["sh", "-ec", "touch /run/hosts; mount --bind /run/hosts /etc/hosts"])
        assert call_on(host, endpoints_after_a_refresh) == ["10.77.0.9:1"]


def endpoints_after_resolving_again() -> list[str]:
    resolver, updates, name = Resolver(), queue.SimpleQueue(), (Endpoint("home.test", 1),)
    resolver.on_resolved(lambda: updates.put(None))
    for address, look_up in (("10.77.0.8", resolver.endpoints), ("10.77.0.9", resolver.resolve_again)):
        Path("/etc/hosts").write_text(f"{address} home.test")
        look_up(name, math.ceil(time.monotonic()) + MIN_REFRESH_INTERVAL)
        updates.get(timeout=10)
    return [str(each) for each in resolver.endpoints(name, time.monotonic())]


def test_the_name_of_a_member_that_does_not_respond_is_looked_up_at_once() -> None:
    with make_world() as world:
        host = world.host("laptop")
        host.run(["ip", "route", "add", "default", "via", "10.77.0.9"])
        host.run(["sh", "-ec", "touch /run/hosts; mount --bind /run/hosts /etc/hosts"])
        assert call_on(host, endpoints_after_resolving_again) == ["10.77.0.9:1"]
