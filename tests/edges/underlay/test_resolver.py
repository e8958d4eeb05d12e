"""The order in which a host tries the addresses of another host, tested on hosts of their own. Nothing is sent."""

import math
import queue
import time
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.edges.underlay.resolver import CACHE_TIME, MIN_REFRESH_INTERVAL, RETRY_AFTER, Resolver
from tests.edges.underlay.lookups import dialling_order, endpoints_after_a_refresh
from tests.helpers.child_calls import call_on
from tests.helpers.nodes import make_world, wait_for


@pytest.mark.slow
def test_addresses_with_a_route_come_first() -> None:
    with make_world() as world:
        host = world.host("phone")
        host.run(["ip", "-4", "address", "flush", "dev", "eth0"])
        order = call_on(host, dialling_order, "198.51.100.1:51800", "[fd77::9]:51800", "198.51.100.2:51800")
    assert order == ["[fd77::9]:51800", "198.51.100.1:51800", "198.51.100.2:51800"]


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow
def test_the_name_of_a_member_that_does_not_respond_is_looked_up_at_once() -> None:
    with make_world() as world:
        host = world.host("laptop")
        host.run(["ip", "route", "add", "default", "via", "10.77.0.9"])
        host.run(["sh", "-ec", "touch /run/hosts; mount --bind /run/hosts /etc/hosts"])
        assert call_on(host, endpoints_after_resolving_again) == ["10.77.0.9:1"]


def endpoints_after_a_failed_refresh() -> list[str]:
    resolver, name, hosts = Resolver(), (Endpoint("home.test", 1),), Path("/etc/hosts")

    def look_up(seconds_later: float) -> list[str]:
        resolver.endpoints(name, time.monotonic() + seconds_later)
        wait_for("the lookup ends", lambda: not resolver._pending, 30)
        return [str(each) for each in resolver.endpoints(name, time.monotonic())]

    hosts.write_text("10.77.0.8 home.test")
    look_up(0)
    hosts.write_text("")
    stale = look_up(CACHE_TIME + 1)
    hosts.write_text("10.77.0.9 home.test")
    return stale + look_up(RETRY_AFTER + 1)


@pytest.mark.slow
def test_a_failed_refresh_keeps_the_old_address_and_is_retried_soon() -> None:
    with make_world() as world:
        host = world.host("laptop")
        host.run(["sh", "-ec", "touch /run/hosts; mount --bind /run/hosts /etc/hosts"])
        assert call_on(host, endpoints_after_a_failed_refresh) == ["10.77.0.8:1", "10.77.0.9:1"]


def test_a_lookup_that_raises_counts_as_failed_and_is_repeated() -> None:
    name, results = (Endpoint("home.test", 1),), [RuntimeError(), ("10.77.0.8",)]
    with (
        patch("smeg.edges.underlay.resolver.resolve_member", side_effect=results),
        patch("smeg.edges.underlay.resolver.has_route", return_value=True),
        closing(Resolver()) as resolver,
    ):
        updates = queue.SimpleQueue()
        resolver.on_resolved(lambda: updates.put(None))
        for unresolved in (name, ()):
            resolver.endpoints(name, time.monotonic() + RETRY_AFTER + 1)
            updates.get(timeout=10)
            assert resolver.unresolved(name) == unresolved
