"""Computes the forwarding and `rp_filter` sysctls, and the openings (accept rules) that foreign firewalls need.

Linux forwards a packet if forwarding is enabled on its input interface. IPv6 has a per-interface setting only since
Linux 6.17, and before that only a global one. Traffic between members needs only the mesh interfaces. On a subnet
router or exit node, replies arrive on other interfaces, so forwarding is enabled there too.
nftables (`packet_path.py`) forwards only mesh traffic from those interfaces. The global setting is left alone
wherever possible, so that a tool such as Docker that enables it later gets what it expects.

A `Layout` classifies the host's networks and interfaces. Source: the kernel's Documentation/networking/ip-sysctl.rst.
"""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from actors.host.layout import GLOBAL_FORWARDING, Layout
from smeg.model.host_setup.firewall_openings import DNS_LISTENER_PORT, Opening
from smeg.model.host_setup.forwarding import Mode
from smeg.model.host_setup.host_plan import HostFacts, HostLink, HostSettings, MeshOnHost, Sysctls
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.tunnels.path_state import LOOPBACK_SYSCTLS

_ON = "1"
_RP_FILTER_STRICT = 1
_RP_FILTER_LOOSE = 2
_ACCEPT_RA_AS_ROUTER = "2"


def forwarding_sysctl(interface: str, family: int) -> str:
    return f"ipv4/conf/{interface}/forwarding" if family == 4 else f"ipv6/conf/{interface}/force_forwarding"


def forwards(sysctls: Sysctls, interface: str, family: int) -> bool:
    """Whether packets that arrive by this interface are forwarded."""
    is_global = family == 6 and sysctls.get(GLOBAL_FORWARDING[6]) == _ON
    return is_global or sysctls.get(forwarding_sysctl(interface, family)) == _ON


def excluded_lans(facts: HostFacts, policy: RoutePolicy) -> Iterator[Network]:
    """The LANs that this host forwards for, such as a hotspot, but whose machines cannot follow it into the mesh,
    because it neither shares them in both directions nor advertises them."""
    layout = Layout(HostSettings(policy), meshes=(), facts=facts, has_kill_switch=False)
    admitted = [*policy.both_ways, *layout.configured_subnets]
    for link in facts.links:
        if link.is_for_containers or not layout.is_gateway_for(link):
            continue
        for network in dict.fromkeys(each.network for each in link.addresses):
            is_routed = network.num_addresses > 1 and forwards(facts.sysctls, link.name, network.version)
            if is_routed and not any(map(network.overlaps, admitted)):
                yield network


class ForwardingPlan(Struct, frozen=True):
    """Decides which traffic this host forwards, and derives the sysctls and the firewall openings from that."""

    layout: Layout
    is_filtered: bool  # Whether the main nftables table is loaded. `share` and `exit offer` forward nothing without it.

    @property
    def _baseline(self) -> Sysctls:
        """The values that the sysctls would have without smegmesh."""
        return self.layout.facts.sysctls

    def between_members(self, mesh: MeshOnHost, family: int) -> bool:
        """Whether packets from this mesh are forwarded back into a mesh. With IPv4, only devices need that."""
        if family == 6:
            return mesh.forwards_between_members
        may_forward = self.layout.settings.forwarding is not Mode.NONE
        return mesh.device_network is not None and self.is_filtered and may_forward

    def to_other_networks(self, mesh: MeshOnHost, family: int) -> bool:
        """Whether members reach networks outside the meshes through this host."""
        if family == 6:
            return self._is_router_by_command(6) or self._is_ipv6_router_by_config
        return self._is_router_by_command(4) and mesh.address is not None

    def _is_router_by_command(self, family: int) -> bool:
        """Whether `smeg-cli share` or `exit offer` makes this host a router, as opposed to its configuration file."""
        layout = self.layout
        is_offered = layout.is_exit or any(each.version == family for each in layout.own_subnets)
        has_mesh_address = any(family == 6 or mesh.address is not None for mesh in layout.meshes)
        return is_offered and self.is_filtered and has_mesh_address

    @property
    def _is_ipv6_router_by_config(self) -> bool:
        layout = self.layout
        return bool(layout.configured_subnets) or (layout.advertises_default and not layout.is_exit)

    def outer_links(self, family: int) -> list[HostLink]:
        """The interfaces outside the meshes on which replies to members can arrive."""
        links = self.layout.facts.links
        with_address = {link.name for link in links for address in link.addresses if address.version == family}
        return [link for link in links if link.name in with_address or family in link.default_routes]

    def enabled_interfaces(self, family: int) -> list[str]:
        """The interfaces on which only smegmesh has turned on forwarding."""
        if not self._enables_outer_links(family):
            return []
        if family == 6 and self._lacks_per_link_ipv6:
            # A container engine that starts later finds forwarding on, and relies on it.
            return [link.name for link in self.layout.facts.links if not link.is_for_containers]
        return [link.name for link in self.outer_links(family) if not forwards(self._baseline, link.name, family)]

    def gateway_lans(self, family: int) -> list[str]:
        """The LAN interfaces for which this host is the gateway, and on which its owner has enabled forwarding."""
        lans = {link.name for link in self.outer_links(family) if self.layout.is_gateway_for(link)}
        not_ours = lans.difference(self.enabled_interfaces(family))
        return [name for name in not_ours if forwards(self._baseline, name, family)]

    def _enables_outer_links(self, family: int) -> bool:
        """Whether smegmesh turns forwarding on for `outer_links`. It need not if the global setting stays on anyway."""
        if self._baseline.get(GLOBAL_FORWARDING[family]) == _ON:
            return False
        if family == 4:
            return self._is_router_by_command(4)
        if self.layout.settings.forwarding is Mode.NONE or self._keeps_global_ipv6_on:
            return False
        is_wanted_between_members = bool(self.layout.devices) or self.layout.is_bridge_by_command
        members_need_global = self._lacks_per_link_ipv6 and self.is_filtered and is_wanted_between_members
        return self._is_router_by_command(6) or members_need_global

    @property
    def _lacks_per_link_ipv6(self) -> bool:
        return forwarding_sysctl("all", 6) not in self._baseline

    @property
    def _keeps_global_ipv6_on(self) -> bool:
        """Whether global IPv6 forwarding is enabled permanently, so that it outlasts the daemon."""
        meshes = self.layout.meshes
        between = any(mesh.forwards_between_members for mesh in meshes) and self._lacks_per_link_ipv6
        is_needed = bool(meshes) and (between or self._is_ipv6_router_by_config)
        return is_needed and self.layout.settings.forwarding is Mode.HOST  # The configuration permits it.

    def sysctls(self) -> Sysctls:
        wanted = dict([*self._rp_filter_sysctls(), *self._per_interface_sysctls(4), *self._ipv6_sysctls()])
        if any(mesh.relays_to_proxies for mesh in self.layout.meshes):
            # These come last, because only the first failure is reported, and theirs costs nothing but speed.
            wanted |= dict.fromkeys(LOOPBACK_SYSCTLS, _ON)
        return {name: value for name, value in wanted.items() if name in self._baseline}

    def persistent_sysctls(self) -> frozenset[str]:
        if not self._keeps_global_ipv6_on:
            return frozenset()
        return frozenset(name for name, _ in self._global_ipv6_sysctls())

    def _ipv6_sysctls(self) -> Iterable[tuple[str, str]]:
        if self._baseline.get(GLOBAL_FORWARDING[6]) == _ON or self.layout.settings.forwarding is Mode.NONE:
            return ()  # It is on already, or the configuration forbids enabling it.
        needs_global = self._keeps_global_ipv6_on or (self._enables_outer_links(6) and self._lacks_per_link_ipv6)
        return self._global_ipv6_sysctls() if needs_global else self._per_interface_sysctls(6)

    def _per_interface_sysctls(self, family: int) -> Iterator[tuple[str, str]]:
        for mesh in self.layout.meshes:
            if self.between_members(mesh, family) or self.to_other_networks(mesh, family):
                yield forwarding_sysctl(mesh.interface, family), _ON
        for name in self.enabled_interfaces(family):
            yield forwarding_sysctl(name, family), _ON

    def _global_ipv6_sysctls(self) -> Iterator[tuple[str, str]]:
        """Enable global forwarding. Set `accept_ra` to 2 first, or the host would lose its advertised default route."""
        for name, value in self._baseline.items():
            if name.endswith("/accept_ra") and value == _ON:
                yield name, _ACCEPT_RA_AS_ROUTER
        yield GLOBAL_FORWARDING[6], _ON

    def _rp_filter_sysctls(self) -> Iterator[tuple[str, str]]:
        """Adapt a strict `rp_filter`, which drops a packet unless the route back leaves by the same interface."""
        for mesh in self.layout.meshes:
            has_foreign_sources = mesh.remote_subnets or self.layout.has_kill_switch
            if mesh.address is not None and has_foreign_sources and self._is_strict(mesh.interface):
                # WireGuard has checked the sender already.
                yield f"ipv4/conf/{mesh.interface}/rp_filter", str(_RP_FILTER_LOOSE)

        if self.layout.ipv4_uses_exit and self._baseline.get("ipv4/conf/all/src_valid_mark") != _ON:
            # The filter stays strict. With this it sees the mark of the packets that bypass the exit node.
            for link in self.layout.facts.links:
                if self._is_strict(link.name):
                    yield f"ipv4/conf/{link.name}/src_valid_mark", _ON

    def _is_strict(self, interface: str) -> bool:
        modes = (int(self._baseline.get(f"ipv4/conf/{name}/rp_filter", 0)) for name in ("all", interface))
        return max(modes) == _RP_FILTER_STRICT

    def openings(self) -> Iterator[Opening]:
        return filter(None, (self._opening(mesh, family) for mesh in self.layout.meshes for family in (4, 6)))

    def _opening(self, mesh: MeshOnHost, family: int) -> Opening | None:
        layout = self.layout
        between = self.between_members(mesh, family)
        # firewalld has to be told that these packets may go to any address, although they stay in the meshes.
        devices_use_exit = between and bool(mesh.exit_devices) and family in layout.exit_families
        to_other_networks = self.to_other_networks(mesh, family) or devices_use_exit
        has_devices = bool(mesh.devices) or any(each.subnet_of(mesh.overlay) for each in layout.confined)
        devices_need_dns = family == 6 and has_devices and self.is_filtered
        serves_dns = devices_need_dns or (layout.is_exit and to_other_networks)
        if not (between or to_other_networks or serves_dns):
            return None

        subnets_that_may_connect = layout.initiating_subnets if to_other_networks else []
        # If replies come only from subnets, smegmesh's table filters them, and foreign firewalls need no conntrack.
        routes_only_subnets = self.is_filtered and not (layout.has_kill_switch or layout.advertises_default)
        ipv4_network = mesh.address.network if mesh.address is not None else None
        routed = (mesh.overlay, ipv4_network, mesh.device_network, *mesh.bridged, *mesh.remote_subnets)
        return Opening(
            mesh.interface,
            family,
            between_members=between,
            beyond=to_other_networks,  # From members to networks outside the meshes, and the replies.
            behind=_of_family(family, subnets_that_may_connect),  # Their hosts may open connections to members.
            routed=_of_family(family, routed),
            dns_port=DNS_LISTENER_PORT if serves_dns else 0,
            untracked=_of_family(family, layout.routed_subnets) if routes_only_subnets else (),
        )


def _of_family(family: int, networks: Iterable[Network | None]) -> tuple[Network, ...]:
    return tuple(each for each in networks if each is not None and each.version == family)
