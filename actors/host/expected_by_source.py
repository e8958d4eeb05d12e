"""Generates sample packets with a source address, to detect foreign policy routing rules that match on the source.

The samples in `expected_routes.py` have no source address. Those here come from this host's mesh addresses, or are
forwarded for a LAN, containers, a shared subnet or members. The sources are samples, too: one for each network, and one
for each foreign rule with a source selector. A sample's `Goal` is where the kernel should route it.

As in `packet_path.py`, `DIRECT_MARK` lets a packet bypass the exit node, and `SHARED_MARK` routes it to shared subnets.
"""

from collections.abc import Collection, Iterator
from itertools import islice, product

from actors.host.expected_routes import SAMPLE_PORT, ExpectedRoute, Goal, sample_of
from actors.host.forwarding import ForwardingPlan
from actors.host.layout import Layout
from smeg.model.host_setup.host_plan import NOT_INTERNET, HostFacts, MeshOnHost
from smeg.model.host_setup.kernel_routing import MAIN_TABLE, OVERLAY_TABLE, Address, Network, Packet
from smeg.model.tunnels.interface import DIRECT_MARK, SHARED_MARK
from smeg.util.replacing import replace

MAX_SOURCES = 32
"""The most source addresses that are sampled for forwarded packets."""


def expected_by_source(layout: Layout, working: Collection[ExpectedRoute]) -> Iterator[ExpectedRoute]:
    """`layout` classifies the host's networks. `working` are the sourceless samples that are routed correctly."""
    into_meshes = [each for each in working if each.goal is not Goal.THIS_HOST]
    yield from _from_mesh_addresses(layout, into_meshes)
    yield from _from_members(layout)
    yield from _from_lans(layout, into_meshes)


def _from_lans(layout: Layout, into_meshes: Collection[ExpectedRoute]) -> Iterator[ExpectedRoute]:
    """Packets that this host forwards. A *gateway LAN* is a LAN for which this host is configured as the router."""
    forwarding = ForwardingPlan(layout, is_filtered=True)  # Assume that the main nftables table has loaded.
    gateway_lans = {family: forwarding.gateway_lans(family) for family in (4, 6)}
    containers = {link.name for link in layout.facts.links if link.is_for_containers}
    sources = islice(_sources_with_interface(layout), MAX_SOURCES)
    for (source, interface), expected in product(sources, into_meshes):
        is_same_family = source.version == expected.packet.destination.version
        is_gateway_lan = interface in gateway_lans[source.version]
        may_enter = expected.goal is Goal.EXIT or interface in containers or _is_in(source, layout.routed_subnets)
        if is_same_family and may_enter and _should_enter_mesh(source, is_gateway_lan, expected.goal, layout):
            mark = SHARED_MARK if expected.goal is Goal.SHARED_SUBNET else 0
            yield replace(expected, packet=replace(expected.packet, mark=mark, source=source, iif=interface))


def _from_mesh_addresses(layout: Layout, into_meshes: Collection[ExpectedRoute]) -> Iterator[ExpectedRoute]:
    """Packets that this host sends into a mesh, from each of its addresses in that mesh."""
    for mesh, expected in product(layout.meshes, into_meshes):
        networks = list(_mesh_networks(mesh).values())
        goes_into_this_mesh = expected.network in (*networks, *mesh.bridged, *mesh.remote_subnets)
        if not goes_into_this_mesh:
            continue
        for address in layout.facts.mesh_addresses:
            if _is_in(address, networks) and address.version == expected.packet.destination.version:
                yield replace(expected, packet=replace(expected.packet, source=address))


def _from_members(layout: Layout) -> Iterator[ExpectedRoute]:
    """Packets from members to the directly connected subnets that this host advertises."""
    for mesh, network in product(layout.meshes, layout.routed_subnets):
        member_network = _mesh_networks(mesh).get(network.version)
        may_advertise = network not in mesh.forbidden  # A certificate or export filter may rule a subnet out.
        if member_network is not None and may_advertise and link_at(sample_of(network), layout.facts):
            mark = DIRECT_MARK if network.version in layout.exit_families else 0
            packet = Packet(sample_of(network), SAMPLE_PORT, mark, source=sample_of(member_network), iif=mesh.interface)
            yield ExpectedRoute(f"the shared subnet {network}", packet, Goal.OWN_NETWORK, network)


def _mesh_networks(mesh: MeshOnHost) -> dict[int, Network]:
    """By IP version."""
    return {6: mesh.overlay} if mesh.address is None else {6: mesh.overlay, 4: mesh.address.network}


def _sources_with_interface(layout: Layout) -> Iterator[tuple[Address, str]]:
    """Sample addresses of other hosts, each with the interface on which its packets would arrive."""
    facts = layout.facts  # A snapshot of the kernel's network state.
    rule_sources = (rule.source for each in facts.foreign_rules.values() for rule in each.listed if rule.source)
    own = [address for link in facts.links for address in link.addresses]
    networks = (*rule_sources, *layout.routed_subnets, *(each.network for each in own))
    for address in dict.fromkeys(map(sample_of, networks)):
        interface = link_at(address, facts) or _interface_towards(address, facts)
        if interface and all(address != each.ip for each in own):
            yield address, interface


def link_at(address: Address, facts: HostFacts) -> str:
    """The interface that is directly connected to `address`; empty if there is none."""
    matches: list[tuple[int, str]] = []
    for link in facts.links:
        matches += [(each.network.prefixlen, link.name) for each in link.addresses if address in each.network]
    _longest_prefix, interface = max(matches, default=(0, ""))
    return interface


def _interface_towards(address: Address, facts: HostFacts) -> str:
    """The interface of the main table's best route to `address`; empty if there is none, or it is smegmesh's own."""
    routes = (each for each in facts.routes if each.table == MAIN_TABLE and address in each.prefix)
    route = max(routes, key=lambda each: (each.prefix.prefixlen, -each.metric), default=None)
    return route.interface if route is not None and not route.is_own else ""


def _should_enter_mesh(source: Address, is_gateway_lan: bool, goal: Goal, layout: Layout) -> bool:
    """Whether a packet from `source` would enter a mesh if there were no foreign rules."""
    if _is_in(source, layout.routed_subnets):
        # A subnet that is shared in one direction may only reply to members.
        if goal is Goal.SHARED_SUBNET:
            return _is_in(source, layout.initiating_subnets)
        return goal is Goal.MESH or is_gateway_lan
    if _is_in(source, NOT_INTERNET):  # Private and special-purpose addresses.
        return is_gateway_lan
    if source.version == 4:
        return is_gateway_lan and goal is not Goal.EXIT  # Packets from public sources bypass the exit node.
    # Public IPv6 sources use only the main table, so they miss the mesh routes while those are in `OVERLAY_TABLE`.
    return is_gateway_lan and goal is Goal.MESH and OVERLAY_TABLE not in layout.facts.ipv6_tables


def _is_in(address: Address, networks: Collection[Network]) -> bool:
    return any(address in each for each in networks)
