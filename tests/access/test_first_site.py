"""The first site of a subnet in whole daemons."""

from ipaddress import IPv4Network

import pytest

from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from tests.access.company import Company

pytestmark = pytest.mark.slow

LAN = "192.168.1.0/24"


def share(host, site):
    host.kill()
    host.start(routes=RoutePolicy(shares=(Share(IPv4Network(LAN), site),)))
    host.world.run(30)


def first_site(host):
    return host.view.facts.sites.first_sites[IPv4Network(LAN)]


@pytest.fixture
def world():
    world = Company(3)
    for router in world.hosts[1:]:
        world.hire(router, "--prefix", LAN)
    share(world.hosts[1], "office")
    return world


def test_a_later_site_that_is_configured_while_its_router_is_off_stays_behind(world):
    laptop, _, cottage = world.hosts
    share(cottage, "cottage")
    assert first_site(laptop) == "office"
