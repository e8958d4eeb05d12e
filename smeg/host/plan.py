"""Makes the wanted state of a host from the user's settings, its meshes, and its own networks.

`packet_path.py` shows how the parts work together.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import IPv4Network, IPv6Network

from smeg.host.forwarding import ForwardingPlan
from smeg.host.layout import Layout, without_clashes
from smeg.host.packet_path import packet_path
from smeg.host.routing_rules import routing_rules
from smeg.model.host_setup.firewall_openings import FOR_CONTAINERS
from smeg.model.host_setup.host_plan import Filter, HostFacts, HostPlan, HostRoute, HostSettings, MeshOnHost
from smeg.model.host_setup.kernel_routing import (
    DEAD_END,
    DEAD_END_METRIC,
    LOCAL_TABLE,
    MAIN_TABLE,
    METRIC,
    MTU_METRIC,
    UNMARKED_TABLE,
    Network,
)
from smeg.replacing import replace

_EVERYTHING: dict[int, Network] = {4: IPv4Network("0.0.0.0/0"), 6: IPv6Network("::/0")}
_UNREACHABLE_METRIC = 4_200_000_000


def plan_host(
    settings: HostSettings,
    meshes: Iterable[MeshOnHost],
    facts: HostFacts,
    has_kill_switch: bool = False,
    has_rules: bool = False,
    gossip_ports: Collection[int] = (),
    is_filtered: bool = True,
) -> tuple[Layout, HostPlan]:
    """`has_kill_switch`: internet traffic has to take an exit. `has_rules`: a mesh has rules. `is_filtered`: the table
    of the packet path could be loaded."""
    usable, clashes = without_clashes(meshes, facts)
    layout = Layout(settings, tuple(usable), facts, has_kill_switch)
    forwarding = ForwardingPlan(layout, is_filtered)
    must_hold = has_kill_switch or has_rules or layout.is_exit or bool(layout.shares or layout.exit_devices)
    is_needed = has_kill_switch or settings.answers_containers or bool(usable or facts.mesh_addresses)
    return layout, HostPlan(
        has_kill_switch=has_kill_switch,
        packet_path=Filter(packet_path(layout), is_held=must_hold) if is_needed else None,
        at_boot=_at_boot(layout),
        addresses={mesh.interface: mesh.address.ip for mesh in usable if mesh.address is not None},
        routes=frozenset([*_ipv4_routes(layout), *_routes_without_exit(layout)]),
        rules=frozenset(routing_rules(layout, gossip_ports)),
        sysctls=forwarding.sysctls(),
        lasting_sysctls=forwarding.lasting_sysctls(),
        openings=(*forwarding.openings(), *([FOR_CONTAINERS] if settings.answers_containers and is_filtered else [])),
        clashes=clashes,
    )


def _at_boot(layout: Layout) -> Filter | None:
    """A pause of the exit does not outlast a boot. The host's networks may be different then, so none is named."""
    switch = layout.settings.exit
    if not layout.has_kill_switch and not (switch.paused_until and switch.use):
        return None
    facts = HostFacts(first_ephemeral_port=layout.facts.first_ephemeral_port, user=layout.facts.user)
    return Filter(packet_path(replace(layout, meshes=(), facts=facts, has_kill_switch=True)))


def _ipv4_routes(layout: Layout) -> Iterator[HostRoute]:
    shared: dict[Network, str] = {}
    for mesh in layout.meshes:
        yield from (HostRoute(MAIN_TABLE, each, mesh.interface, METRIC) for each in _own_networks(mesh))
        exit_ = [_EVERYTHING[4]] if mesh.has_ipv4_exit and 4 in layout.exit_families else []
        # If two meshes have the same network, the first one counts.
        shared = dict.fromkeys((each for each in (*exit_, *mesh.shared) if each.version == 4), mesh.interface) | shared
    yield from (HostRoute(UNMARKED_TABLE, network, interface, METRIC) for network, interface in shared.items())
    for mesh in layout.meshes:
        yield from _mtu_routes(mesh, shared)
    for mesh, address in layout.own_mapped_addresses():
        yield HostRoute(LOCAL_TABLE, IPv4Network(address), mesh.interface, METRIC, "local")


def _mtu_routes(mesh: MeshOnHost, shared: Mapping[Network, str]) -> Iterator[HostRoute]:
    """These routes change only the MTU, never the interface. So there is none for a destination that is not routed into
    this mesh, such as that of an outdated measurement. `shared` has the interface of each subnet and of the exit."""
    for network, mtu in mesh.mtus:
        if shared.get(network) == mesh.interface:
            yield HostRoute(UNMARKED_TABLE, network, mesh.interface, MTU_METRIC, mtu=mtu)
        elif any(map(network.subnet_of, _own_networks(mesh))):
            yield HostRoute(MAIN_TABLE, network, mesh.interface, MTU_METRIC, mtu=mtu)


def _own_networks(mesh: MeshOnHost) -> Iterator[IPv4Network]:
    return filter(None, (mesh.address.network if mesh.address is not None else None, mesh.phones))


def _routes_without_exit(layout: Layout) -> Iterator[HostRoute]:
    """The default routes that are left when there is no exit.

    The kernel looks for a route before the packet path can mark a packet as an answer. An unreachable route would end
    every answer there, also those of ssh. So the first route leads to an interface that leads nowhere."""
    for family in () if layout.settings.exit.or_direct else layout.exit_families:
        yield HostRoute(UNMARKED_TABLE, _EVERYTHING[family], DEAD_END, DEAD_END_METRIC)
        yield HostRoute(UNMARKED_TABLE, _EVERYTHING[family], "", _UNREACHABLE_METRIC, "unreachable")
