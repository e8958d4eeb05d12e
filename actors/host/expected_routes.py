"""Generates sample packets with their expected routes, which `misrouting.py` compares with kernel route lookups.

There is one sample for each network, and one for each foreign route or rule inside such a network. So a wrong lookup
result proves a fault, but correct results do not prove that there is none. A `Layout` has the host's settings and
meshes, and in `facts` a snapshot of the kernel's network state.
"""

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from ipaddress import ip_address, ip_network
from itertools import islice

from msgspec import Struct

from actors.host.layout import Layout
from smeg.model.host_setup.host_plan import HostFacts, MeshOnHost
from smeg.model.host_setup.kernel_routing import Address, Network, Packet
from smeg.model.tunnels.interface import EXIT_MARK

MAX_NETWORKS = 32
"""The maximum number of shared subnets, and of bridged meshes, that are checked in each mesh."""
MAX_SAMPLES = 8
"""The maximum number of addresses that are checked in one network."""
_INTERNET_SAMPLES = (ip_address("198.51.100.254"), ip_address("2001:db8:ffff::1"))
"""Documentation addresses (RFC 5737, RFC 3849), which stand for any host on the internet. Nothing is sent to them."""
_LOOPBACK = ip_address("127.0.0.1")
ALWAYS_CHECKED = tuple(map(ip_network, (*_INTERNET_SAMPLES, _LOOPBACK)))
_DNS_PORT = 53
SAMPLE_PORT = 443


class Goal(Enum):
    """Where the kernel should route a sample."""

    THIS_HOST = auto()
    MESH = auto()
    SHARED_SUBNET = auto()
    """A shared subnet: into a mesh, unless a network of the host has the same addresses."""
    EXIT = auto()
    """The internet: into a mesh, or to the kill switch's dummy interface while there is no exit node."""
    OWN_NETWORK = auto()
    """The interface of a subnet that this host advertises."""


class ExpectedRoute(Struct, frozen=True):
    subject: str
    """The destination, in words for a message."""
    packet: Packet
    goal: Goal
    network: Network | None = None

    @property
    def reroute_mark(self) -> int:
        """The mark that nftables gives the packet after the kernel has routed it once; 0 if there is none."""
        return EXIT_MARK if self.goal is Goal.EXIT else 0


def monitored_networks(meshes: Iterable[MeshOnHost]) -> Iterator[Network]:
    """The networks whose routes affect the host's desired state or these samples."""
    yield from ALWAYS_CHECKED
    for mesh in meshes:
        yield from (*_member_networks(mesh), *mesh.remote_subnets[:MAX_NETWORKS])


def _member_networks(mesh: MeshOnHost) -> list[Network]:
    ipv4 = [mesh.address.network] if mesh.address is not None else []
    return [mesh.overlay, *ipv4, *mesh.bridged[:MAX_NETWORKS]]


def expected_routes(layout: Layout) -> Iterator[ExpectedRoute]:
    for own in (_LOOPBACK, *layout.facts.mesh_addresses):
        yield ExpectedRoute(f"this host's own address {own}", Packet(own, _DNS_PORT), Goal.THIS_HOST)
    for mesh in layout.meshes:
        yield from _into_mesh(mesh, layout.facts)
    yield from _to_exit_node(layout)


def _into_mesh(mesh: MeshOnHost, facts: HostFacts) -> Iterator[ExpectedRoute]:
    for network in _member_networks(mesh):
        for address in _samples(network, facts):
            yield ExpectedRoute(f"members, such as {address},", Packet(address, SAMPLE_PORT), Goal.MESH, network)
    for network in mesh.remote_subnets[:MAX_NETWORKS]:
        for address in _samples(network, facts):
            if address not in facts.servers:  # The host's own gateways and DNS servers are never routed into a mesh.
                packet = Packet(address, SAMPLE_PORT)
                yield ExpectedRoute(f"the shared subnet {network}", packet, Goal.SHARED_SUBNET, network)


def _to_exit_node(layout: Layout) -> Iterator[ExpectedRoute]:
    """Skips the networks that bypass the exit node, either entirely or for DNS (`direct_dns`)."""
    bypassing = [*layout.exit_exempt, *layout.excepted_networks]
    for address in _INTERNET_SAMPLES:
        goes_directly = any(address in each for each in bypassing)
        if address.version in layout.exit_families and not goes_directly:
            yield ExpectedRoute(f"the internet over IPv{address.version}", Packet(address, SAMPLE_PORT), Goal.EXIT)

    may_bypass_dead_exit = layout.settings.exit.or_direct
    if layout.sends_dns_to_exit and not may_bypass_dead_exit:
        for server in layout.facts.resolvers:
            is_unroutable = server.is_loopback or (server.version == 6 and server.is_link_local)
            if not is_unroutable and not any(server in each for each in layout.direct_dns):
                yield ExpectedRoute(f"the DNS server {server}", Packet(server, _DNS_PORT), Goal.EXIT)


def _samples(network: Network, facts: HostFacts) -> Iterator[Address]:
    """One address of the network, and one of each smaller prefix in it that a foreign rule or route names."""
    routes = (route.prefix for route in facts.routes if not route.is_own and route.kind != "local")
    foreign_rules = (rule for summary in facts.foreign_rules.values() for rule in summary.listed)
    rules = (rule.destination for rule in foreign_rules if rule.destination)
    smaller = (prefix for prefix in (*rules, *routes) if prefix.prefixlen > network.prefixlen)
    inner = (prefix for prefix in smaller if prefix.network_address in network)
    return map(sample_of, (network, *islice(inner, MAX_SAMPLES - 1)))


def sample_of(network: Network) -> Address:
    """The middle address, because the first ones often belong to this host or its gateway."""
    return network[network.num_addresses // 2]
