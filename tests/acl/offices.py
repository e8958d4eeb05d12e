"""A mesh in which members share offices."""

from ipaddress import IPv4Network

from smeg.config.configuration import parse
from smeg.model.addressing import ipv4
from smeg.model.routes.local_shares import LocalShares
from smeg.util.replacing import replace
from tests.helpers.builders import grant
from tests.routing_table.routed_meshes import Meshes

OFFICE = IPv4Network("192.168.1.0/24")


def offices(network: IPv4Network = OFFICE, /, **both_ways: bool) -> Meshes:
    """A server, and for each site a member that shares the network there."""
    world = Meshes("a")
    world.add("server", "a")
    for site, goes_both_ways in both_ways.items():
        request = {"network": str(network), "site": site, "translated": True, "both_ways": goes_both_ways}
        config = replace(parse("backend: dry-run", "node.yaml"), shared=LocalShares().with_share(request))
        world.add(site, "a", config.routes, grant(prefixes=(str(ipv4.mapped(network)),)))
    world.settle()
    return world
