"""Collects the other actors' messages into the inputs of `plan.py`, including whether the kill switch is on."""

from collections.abc import Collection
from ipaddress import IPv6Address, ip_address
from itertools import islice

from msgspec import Struct, field

from actors.host.devices import with_devices, with_ipv4_numbering
from actors.host.failover import with_failover
from actors.host.mailbox import Inbox
from actors.host.misrouting import TunnelPackets
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing import ipv4
from smeg.model.devices.device_list import Device
from smeg.model.host_setup.host_plan import HostSettings, MeshOnHost
from smeg.model.host_setup.kernel_routing import Packet
from smeg.model.host_setup.nft_text import collapsed
from smeg.model.membership.annex_table import Annexes
from smeg.model.membership.members import Members
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.load_balancing import DEFAULT_ROUTE, OVERLAY_BITS, is_part_of_default
from smeg.model.routes.problems import exit_gone
from smeg.model.routes.withheld_offers import withheld_offers
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.util.prefixes import collapse_networks, is_within
from smeg.util.replacing import replace
from smeg.wire.ports import DEFAULT_GOSSIP_PORT

MAX_CHECKED_PEERS = 16
_ALL_INPUTS: frozenset[type[Inbox]] = frozenset({m.RoutesChanged, m.DevicesServed, m.ForwardingNeeded, m.FilterWanted})


class _Mesh(Struct):
    """What the other actors have reported about one mesh so far."""

    on_host: MeshOnHost
    members: Members
    used_exits: tuple[NodeKey, ...] = ()
    missing_inputs: frozenset[type[Inbox]] = _ALL_INPUTS
    served: m.DevicesServed = m.DevicesServed("", ())
    routes: m.RoutesChanged | None = None
    name: str = ""
    """Empty until the mesh has started."""
    annexes: Annexes = field(default_factory=dict)
    has_new_device: bool = False
    """Whether a device was added after the last routes, which confirm its IPv4 address."""

    def set_routes(self, routes: m.RoutesChanged) -> None:
        self.missing_inputs -= {m.RoutesChanged}
        self.routes = routes
        self.has_new_device = False
        self.on_host = self._with_devices(_with_routes(self.on_host, routes))
        self.used_exits = tuple(route.via for route in routes.routes if route.prefix == DEFAULT_ROUTE)

    @property
    def devices(self) -> tuple[Device, ...]:
        return self.served.clients

    def set_devices(self, served: m.DevicesServed) -> None:
        self.has_new_device = not self.missing_inputs and len(served.clients) > len(self.devices)
        self.missing_inputs -= {m.DevicesServed}
        self.served = served
        standby = frozenset(host_prefix(overlay_address(self.on_host.id, key)) for key in served.standby)
        self.on_host = self._with_devices(replace(self.on_host, standby_devices=standby))

    def _with_devices(self, mesh: MeshOnHost) -> MeshOnHost:
        mesh = with_devices(with_ipv4_numbering(mesh, self.devices, self.routes), self.devices)
        return with_failover(mesh, self.served, self.routes.device_ipv4 if self.routes else {})


class HostMeshes:
    """The host's settings, the state of each mesh, and the state of the kill switch."""

    def __init__(self, settings: HostSettings, had_kill_switch: bool) -> None:
        self.settings = settings
        self.has_kill_switch = had_kill_switch  # As the previous daemon left it.
        """Whether internet traffic has to use an exit node. `smeg-cli exit use` turns this on at once, even without an
        exit node. With `acceptDefaults`, the first known exit node turns it on, even one whose setup has failed."""
        self.last_exit = ""
        """The name of the most recently used exit node."""
        self.interfaces: set[str] = set()
        """All mesh interfaces that this daemon has had, including those from before a key rotation."""
        self.gossip_ports = frozenset({DEFAULT_GOSSIP_PORT})
        self.dns = m.ExitDnsServed(frozenset())  # The interfaces on which the daemon answers DNS queries.
        self._meshes: dict[str, _Mesh] = {}
        self._update_kill_switch()

    def handle(self, message: Inbox) -> None:
        match message:
            case m.HostConfigured():
                if bool(message.settings.exit.offer) != bool(self.settings.exit.offer):
                    # The DNS actor is replaced, so its last report is stale.
                    self.dns = m.ExitDnsServed(frozenset())
                self.settings = message.settings
            case m.StaleInterfacesFound():
                self.interfaces |= message.names
            case m.GossipReady():
                self.gossip_ports = frozenset({message.port, DEFAULT_GOSSIP_PORT} - {0})
            case m.ExitDnsServed():
                self.dns = message
            case m.MeshStopped():
                self._meshes.pop(message.mesh, None)
            case m.FactsChanged(mesh_id, facts):
                mesh = self._mesh(mesh_id)
                mesh.members = facts.members
                mesh.annexes = facts.annexes
            case m.MeshStarted():
                self._mesh(message.mesh).name = message.name
            case m.Ipv4MtusChanged():
                mesh = self._mesh(message.mesh)
                mesh.on_host = replace(mesh.on_host, mtus=message.mtus)
            case m.RelayingToProxies():
                mesh = self._mesh(message.mesh)
                mesh.on_host = replace(mesh.on_host, relays_to_proxies=message.is_active)
            case m.InterfaceReady():
                mesh = self._mesh(message.mesh)
                mesh.on_host = replace(mesh.on_host, interface=message.interface)
                self.interfaces |= {message.interface, message.former_interface} - {""}
            case m.FilterWanted() if message.filter is not None:  # The mesh's access rules are known now.
                self._mesh(message.mesh).missing_inputs -= {m.FilterWanted}
            case m.RoutesChanged():
                self._mesh(message.mesh).set_routes(message)
            case m.DevicesServed():
                self._mesh(message.mesh).set_devices(message)
            case m.ForwardingNeeded(between_members=forwards, bridges=bridges):
                mesh = self._mesh(message.mesh)
                mesh.missing_inputs -= {m.ForwardingNeeded}
                mesh.on_host = replace(mesh.on_host, forwards_between_members=forwards, is_bridged=bridges)
        self._update_kill_switch()

    def _mesh(self, mesh: str) -> _Mesh:
        if mesh not in self._meshes:
            self._meshes[mesh] = _Mesh(MeshOnHost(mesh, "", overlay_prefix(mesh)), Members())
        return self._meshes[mesh]

    @property
    def _requires_exit(self) -> bool:
        """Whether `exit use` or `exitUse` applies, which covers IPv4, too. If `exit.use` is False, exits are off. If it
        is None, `acceptDefaults` may still allow an exit node for IPv6 (`routes.uses_exit`)."""
        return self.settings.exit.use is True

    def _update_kill_switch(self) -> None:
        """The kill switch latches: once on, it stays on for as long as the settings allow an exit node."""
        if not self.settings.routes.uses_exit:
            self.has_kill_switch = False
        elif not self.has_kill_switch:
            self.has_kill_switch = self._requires_exit or self._has_exit() or self._knows_withheld_exit()

        if not self.has_kill_switch:
            self.last_exit = ""
            return
        names: list[str] = []
        for mesh in self._meshes.values():
            names += [mesh.members[key].record.name for key in mesh.used_exits if key in mesh.members]
        self.last_exit = min(names, default=self.last_exit)

    def on_host(self) -> tuple[MeshOnHost, ...]:
        """The meshes that have an interface."""
        found = []
        for _, mesh in sorted(self._meshes.items()):
            interface = mesh.on_host.interface
            if interface:
                answers_dns = interface in self.dns.interfaces
                found.append(replace(mesh.on_host, answers_dns=answers_dns))
        return tuple(found)

    def tunnel_packets(self) -> TunnelPackets:
        """Sample WireGuard packets to the exit nodes in use and the hash rings' first peers (possibly this node)."""
        records = []
        for mesh in self._meshes.values():
            keys = (*mesh.used_exits[:MAX_CHECKED_PEERS], *islice(mesh.members.peers, MAX_CHECKED_PEERS))
            records += [mesh.members[key].record for key in keys if key in mesh.members]
        return {record.name: _packets_to(record.wireguard) for record in records if record.wireguard}

    @property
    def has_new_device(self) -> bool:
        return any(mesh.has_new_device for mesh in self._meshes.values())

    def has_inputs_for(self, interfaces: Collection[str]) -> bool:
        """Whether every message type in `_ALL_INPUTS` has arrived for each of these interfaces."""
        incomplete = {mesh.on_host.interface for mesh in self._meshes.values() if mesh.missing_inputs}
        return set(interfaces) <= self.interfaces - incomplete

    def awaits_exit(self) -> bool:
        """Whether the kill switch is on without an exit node. After `exit use`, only one that routes IPv4 counts."""
        if self.has_kill_switch and self._requires_exit:
            return not any(mesh.on_host.has_ipv4_exit for mesh in self._meshes.values())
        return self.has_kill_switch and not self._has_exit()

    def blocked_problem(self) -> Problem | None:
        """The problem to report while the kill switch blocks internet traffic for lack of an exit node."""
        falls_back_to_direct = self.settings.exit.or_direct
        if not self.has_kill_switch or falls_back_to_direct or self._has_exit():
            return None
        blocks_ipv4 = self._requires_exit
        has_devices = any(mesh.on_host.devices for mesh in self._meshes.values())
        dns_bypasses_exit = self.settings.exit.local_names
        blocks_devices = blocks_ipv4 and has_devices and not dns_bypasses_exit
        return exit_gone(self.last_exit, blocks_ipv4, blocks_devices)

    def _knows_withheld_exit(self) -> bool:
        """Whether an acceptable exit node exists, but withholds its default route because of a fault."""
        for mesh_id, mesh in self._meshes.items():
            for key, offers in withheld_offers(mesh.members, mesh.annexes).items():
                if not mesh.name or DEFAULT_ROUTE not in offers:
                    continue
                if self.settings.routes.of(mesh_id, mesh.name).accepts_member_as_exit(key, mesh.members):
                    return True
        return False

    def _has_exit(self) -> bool:
        return any(mesh.used_exits for mesh in self._meshes.values())


def _packets_to(endpoints: Collection[Endpoint]) -> list[Packet]:
    try:
        return [Packet(ip_address(each.host), each.port, DIRECT_MARK) for each in endpoints]
    except ValueError:
        return []  # An endpoint is a host name, whose address is unknown here.


def _with_routes(mesh: MeshOnHost, routing: m.RoutesChanged) -> MeshOnHost:
    subnets = {route.prefix for route in routing.routes if not route.overlay and not is_part_of_default(route.prefix)}
    # An exit node's DNS server.
    fallback_dns = next(host_prefix(each) for each in EXIT_DNS_IPS if isinstance(each, IPv6Address))
    parts_of_meshes = (route.prefix for route in routing.routes if route.overlay)  # Reached through bridges.
    bridged = {part.supernet(new_prefix=min(OVERLAY_BITS, part.prefixlen)) for part in parts_of_meshes} - {mesh.overlay}
    with_next_hop = {route.prefix for route in (*routing.routes, *routing.own_routes, *routing.ipv4)}
    served = (ipv4.unmapped(each) for each in with_next_hop if each != ipv4.ALL_IPV4 and not is_part_of_default(each))
    deferred = (each for each in routing.service_addresses if not routing.uses_own_offer(each))
    ipv4_subnets = routing.beyond  # The subnets that other members share.
    return replace(
        mesh,
        address=routing.address,
        has_ipv4_exit=any(route.prefix == ipv4.ALL_IPV4 for route in routing.ipv4),
        remote_subnets=(*ipv4_subnets, *collapsed(subnets - {fallback_dns}, 6)),
        has_dns_fallback=fallback_dns in subnets,
        bridged=tuple(sorted(bridged | routing.offered_meshes)),
        offered_subnets=tuple(map(ipv4.unmapped, sorted(routing.offered_subnets))),
        served=tuple(collapse_networks([each for each in served if not is_within(each, [mesh.overlay])])),
        local_subnets=routing.shares,
        service_addresses=routing.service_addresses,
        deferred_services=tuple(each.address for each in deferred),
        forbidden=tuple(map(ipv4.unmapped, sorted(routing.forbidden))),  # What it may not advertise in this mesh.
    )
