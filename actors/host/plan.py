"""Computes the host's desired state (`HostPlan`) from the user's settings, the meshes, and the host's own networks.

`packet_path.py` shows how the nftables chains, routes and policy routing rules work together.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import IPv4Network, IPv6Network
from typing import Literal, NamedTuple

from actors.host.bridged_frames import bridge_table
from actors.host.forwarding import ForwardingPlan
from actors.host.layout import Layout
from actors.host.offline_subnets import floating_routes
from actors.host.packet_path import packet_path
from actors.host.routing_rules import routing_rules
from smeg.config.configuration import Config
from smeg.model.addressing.ipv4 import last_quarter
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.host_plan import Filter, HostFacts, HostPlan, HostRoute, HostSettings, Ipv4Clash, MeshOnHost
from smeg.model.host_setup.kernel_routing import (
    LOCAL_TABLE,
    MAIN_TABLE,
    METRIC,
    MTU_METRIC,
    SINK_INTERFACE,
    SINK_METRIC,
    UNMARKED_TABLE,
    Network,
)
from smeg.model.routes.problems import ipv4_clash
from smeg.util.prefixes import not_within
from smeg.util.replacing import replace

_EVERYTHING: dict[int, Network] = {4: IPv4Network("0.0.0.0/0"), 6: IPv6Network("::/0")}
_UNREACHABLE_METRIC = 4_200_000_000


class _Overlap(NamedTuple):
    """A mesh, as it would be with IPv4, whose `network` contains an address or a route of the host."""

    mesh: MeshOnHost
    network: IPv4Network
    taken: list[IPv4Network]
    """The host's networks that a mesh must not contain."""


def host_settings(config: Config) -> HostSettings:
    return HostSettings(
        routes=config.routes,
        exit=config.exit_in_force,
        shared=config.shared_in_force,
        forwarding=Mode(config.forwarding),
        opens_firewalls=config.packet_filter == "manage",
        answers_containers=config.container_dns,
        exit_override=config.exit,
        records_connections=config.connection_log,
    )


def plan_host(
    settings: HostSettings,
    meshes: Iterable[MeshOnHost],
    facts: HostFacts,
    has_kill_switch: bool = False,
    has_rules: bool = False,
    gossip_ports: Collection[int] = (),
    is_filtered: bool = True,
    confined: frozenset[IPv6Network] = frozenset(),
) -> tuple[Layout, HostPlan]:
    """Returns the classified networks of the host, and its desired state. `has_rules` says that a mesh has access rules
    (ACL), and `is_filtered` that the main nftables table (`packet_path.py`) could be loaded. `confined` are the
    addresses of disabled devices."""
    usable, overlaps = without_clashes(meshes, facts)
    layout = Layout(settings, tuple(usable), facts, has_kill_switch, confined)
    forwarding = ForwardingPlan(layout, is_filtered)

    # An owned table (nftables `flags owner`) survives a reload of the host's firewall.
    is_router = layout.is_exit or bool(layout.own_subnets or layout.exit_devices)
    needs_owned_copy = has_kill_switch or has_rules or is_router or any(layout.service_addresses()) or bool(confined)
    serves_container_dns = settings.answers_containers
    needs_table = has_kill_switch or serves_container_dns or bool(usable or facts.mesh_addresses or confined)

    openings = [*forwarding.openings()]  # The accept rules that foreign firewalls need.
    if serves_container_dns and is_filtered:
        openings.append(FOR_CONTAINERS)

    return layout, HostPlan(
        has_kill_switch=has_kill_switch,
        packet_path=Filter(packet_path(layout), has_owned_copy=needs_owned_copy) if needs_table else None,
        bridge_table=bridge_table(facts) if needs_table else None,
        at_boot=_boot_table(layout),
        addresses={mesh.interface: mesh.address.ip for mesh in usable if mesh.address is not None},
        routes=frozenset([*_ipv4_routes(layout), *floating_routes(layout), *_kill_switch_routes(layout)]),
        rules=frozenset(routing_rules(layout, gossip_ports)),
        sysctls=forwarding.sysctls(),
        persistent_sysctls=forwarding.persistent_sysctls(),
        openings=tuple(openings),
        clashes={each.mesh.interface: _clash(each, layout) for each in overlaps},
        exit_override=settings.exit_override,
    )


def without_clashes(meshes: Iterable[MeshOnHost], facts: HostFacts) -> tuple[list[MeshOnHost], list[_Overlap]]:
    """Turn off IPv4 in each mesh whose network would shadow another network of the host. Returns all meshes, and the
    overlaps. A wider route is no clash (longest prefix match). A mesh with an exit node has priority."""
    addresses = (IPv4Network(each.ip) for link in facts.links for each in link.addresses if each.version == 4)
    taken = [*facts.ipv4_routes, *addresses]
    result: list[MeshOnHost] = []
    overlaps = []
    for mesh in sorted(meshes, key=lambda mesh: (not mesh.has_ipv4_exit, mesh.id)):
        if mesh.address is None:
            result.append(_without_ipv4(mesh))
            continue

        network = mesh.address.network
        if _contains_any(network, taken):
            shadowed = [each for each in taken if each.prefixlen >= network.prefixlen]
            overlaps.append(_Overlap(mesh, network, shadowed))
            # The rest of its network must not leave in clear either, unless another mesh has the same one.
            of_other_meshes = [each.address.network for each in result if each.address is not None]
            kept = not_within([network, *mesh.offered_subnets], of_other_meshes)
            result.append(_without_ipv4(replace(mesh, offered_subnets=tuple(kept))))
            continue

        if mesh.device_network is not None and _contains_any(mesh.device_network, taken):
            # Only the network of `export --static` clashes. Other devices use the last quarter of the mesh's.
            mesh = replace(mesh, device_network=last_quarter(network) if mesh.routed_devices else None)
        taken.append(network)
        result.append(mesh)
    return result, overlaps


def _clash(overlap: _Overlap, layout: Layout) -> Ipv4Clash:
    internet: Literal["blocked", "direct"] | None = None
    has_other_exit = any(mesh.has_ipv4_exit for mesh in layout.meshes)
    if overlap.mesh.has_ipv4_exit and layout.ipv4_uses_exit and not has_other_exit:
        internet = "direct" if layout.settings.exit.or_direct else "blocked"
    culprit = _describe_culprit(overlap.network, layout)
    return Ipv4Clash(ipv4_clash(overlap.network, culprit, overlap.taken, internet), internet)


def _describe_culprit(network: IPv4Network, layout: Layout) -> str:
    """An address comes first, because its route is only a consequence."""
    for link in layout.facts.links:
        for address in link.addresses:
            if address.ip in network:
                return f"its address {address} on {link.name}"
    for prefix in layout.facts.ipv4_routes:
        if prefix.subnet_of(network):
            return _describe_route(prefix, layout.facts)
    other = next(mesh for mesh in layout.meshes if mesh.address is not None and mesh.address.ip in network)
    return f"the network of its other mesh on {other.interface}"


def _describe_route(prefix: IPv4Network, facts: HostFacts) -> str:
    routes = (each for each in facts.routes if each.prefix == prefix and each.table == MAIN_TABLE)
    interface = next((each.interface for each in routes if not each.is_own), "")
    return f"its route to {prefix} through {interface}" if interface else f"its route to {prefix}"


def _without_ipv4(mesh: MeshOnHost) -> MeshOnHost:
    """Its IPv4 subnets keep their floating routes, like those without a router."""
    ipv6 = tuple(each for each in mesh.remote_subnets if each.version == 6)
    mesh = replace(mesh, served=tuple(each for each in mesh.served if each.version == 6))
    return replace(mesh, address=None, has_ipv4_exit=False, remote_subnets=ipv6, local_subnets=(), device_network=None)


def _contains_any(network: IPv4Network, others: Iterable[IPv4Network]) -> bool:
    return any(each.subnet_of(network) for each in others)


def _boot_table(layout: Layout) -> Filter | None:
    """The kill switch to load at boot, even if it is paused now. It names no local network, as those may change."""
    exit_setting = layout.settings.exit
    is_paused = exit_setting.paused_until and exit_setting.use
    if not layout.has_kill_switch and not is_paused:
        return None
    facts = HostFacts(first_ephemeral_port=layout.facts.first_ephemeral_port, user=layout.facts.user)
    return Filter(packet_path(replace(layout, meshes=(), facts=facts, has_kill_switch=True, confined=frozenset())))


def _ipv4_routes(layout: Layout) -> Iterator[HostRoute]:
    """Shared subnets and the exit node are in `UNMARKED_TABLE`, which WireGuard's own, marked packets skip."""
    interface_of = _interface_by_remote_network(layout)
    for remote, interface in interface_of.items():
        yield HostRoute(UNMARKED_TABLE, remote, interface, METRIC)
    for mesh in layout.meshes:
        for network in _own_networks(mesh):
            yield HostRoute(MAIN_TABLE, network, mesh.interface, METRIC)
        yield from _mtu_routes(mesh, interface_of)
    for mesh, address in layout.own_mapped_addresses():  # The addresses that 1:1 NAT translates to this host.
        yield HostRoute(LOCAL_TABLE, IPv4Network(address), mesh.interface, METRIC, "local")


def _interface_by_remote_network(layout: Layout) -> dict[Network, str]:
    """The mesh interface of each shared IPv4 subnet and of the default route. Among several meshes, the first wins."""
    interface_of: dict[Network, str] = {}
    for mesh in reversed(layout.meshes):
        interface_of |= {each: mesh.interface for each in mesh.remote_subnets if each.version == 4}
        if mesh.has_ipv4_exit and layout.ipv4_uses_exit:
            interface_of[_EVERYTHING[4]] = mesh.interface
    return interface_of


def _mtu_routes(mesh: MeshOnHost, interface_of: Mapping[Network, str]) -> Iterator[HostRoute]:
    """Routes that only set a path MTU. A destination that is not routed into this mesh, such as one with a stale
    measurement, gets none."""
    for network, mtu in mesh.mtus:
        if interface_of.get(network) == mesh.interface:
            yield HostRoute(UNMARKED_TABLE, network, mesh.interface, MTU_METRIC, mtu=mtu)
        elif any(map(network.subnet_of, _own_networks(mesh))):
            yield HostRoute(MAIN_TABLE, network, mesh.interface, MTU_METRIC, mtu=mtu)


def _own_networks(mesh: MeshOnHost) -> Iterator[IPv4Network]:
    if mesh.address is not None:
        yield mesh.address.network
    if mesh.device_network is not None:
        yield mesh.device_network


def _kill_switch_routes(layout: Layout) -> Iterator[HostRoute]:
    """The fallback default routes, which block internet traffic while there is no exit node.

    The kernel looks up a route before nftables can mark a packet as a reply, so an unreachable route alone would also
    drop replies, such as those of sshd. The preferred route therefore leads to a dummy interface (`SINK_INTERFACE`)."""
    if layout.settings.exit.or_direct:  # The user allows traffic to leave directly while there is no exit node.
        return
    for family in layout.exit_families:
        yield HostRoute(UNMARKED_TABLE, _EVERYTHING[family], SINK_INTERFACE, SINK_METRIC)
        yield HostRoute(UNMARKED_TABLE, _EVERYTHING[family], "", _UNREACHABLE_METRIC, "unreachable")
