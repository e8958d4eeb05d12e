"""A restarted daemon keeps the subnet router that its interface shows, because connections are NATed there."""

from ipaddress import IPv4Network

import pytest

from actors.wireguard_device.interface import RETRY_AFTER
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import mapped
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from tests.paths.random_networks import Nobody

OFFICE = IPv4Network("192.168.7.0/24")
SCRIPT = """
hosts: {user: {count: 1}, routers: {count: 2, advertises: "2001:db8::/32"}}
expect: {at-end: [no-loop]}
"""


class Office:
    """The user has failed over from the router with the lowest key, which a daemon without a past would choose."""

    def __init__(self):
        self.stage = SimulatedTestbed(parse(SCRIPT, "made.yaml"), 3, seed=1)
        self.stage.set_up(Nobody())
        self.user, *routers = self.stage.hosts.values()
        self.lowest, self.used = sorted(routers, key=lambda host: host.key)
        for router in (self.used, self.lowest):
            router.lose_power()
            router.arguments = {**router.arguments, "routes": RoutePolicy(shares=(Share(OFFICE, "office"),))}
            router.start_daemon()
            self.stage.run(10.0)
        (self.interface,) = self.user.interfaces
        assert self.routers() == [self.used] * 2

    def routers(self):
        """The user's routers for the subnet and for its mapped subnet."""
        found = []
        for router in (self.used, self.lowest):
            for interface in router.interfaces:
                peer = self.interface.read().peers.get(interface.read().public_key)
                prefixes = peer.allowed_ips if peer else ()
                found += [router for prefix in prefixes if prefix.prefixlen == mapped(OFFICE).prefixlen]
        return found


def fail_to_open_once(host):
    open_backend = host._open_backend
    failures = [LocalError("interface-failed", "put in")]

    def open_or_fail(spec):
        if failures:
            raise failures.pop()
        return open_backend(spec)

    host._open_backend = open_or_fail


@pytest.mark.slow_variations
@pytest.mark.parametrize("interface_opens_late", [False, True])
def test_a_restarted_daemon_never_leaves_its_router(interface_opens_late):
    office, seen = Office(), []
    apply = office.interface.apply

    def apply_and_look(operations):
        apply(operations)
        seen.extend(office.routers())

    office.interface.apply = apply_and_look
    office.user.kill_daemon()
    if interface_opens_late:
        fail_to_open_once(office.user)
    office.user.begin_on_old_interfaces()
    office.stage.run(RETRY_AFTER + 15.0)
    assert office.user.interfaces == [office.interface]
    assert office.routers() == [office.used] * 2
    assert office.lowest not in seen


@pytest.mark.slow
def test_a_restarted_daemon_leaves_a_router_that_has_failed_meanwhile():
    office = Office()
    office.user.kill_daemon()
    office.used.lose_power()
    office.user.begin_on_old_interfaces()
    office.stage.run(20.0)
    assert office.routers() == [office.lowest] * 2
