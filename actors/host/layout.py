"""Classifies a host's networks and interfaces by their role in routing and nftables."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_network

from msgspec import Struct

from smeg.model.addressing.ipv4 import is_private
from smeg.model.devices.failover import twin
from smeg.model.host_setup.host_plan import (
    CGNAT,
    NOT_INTERNET,
    Address,
    HostFacts,
    HostLink,
    HostSettings,
    MeshOnHost,
)
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.shares import MIN_PREFIX_LENGTH, Share, mapped_subnet_of
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.prefixes import intersection, not_within

GLOBAL_FORWARDING = {4: "ipv4/conf/all/forwarding", 6: "ipv6/conf/all/forwarding"}
LONGEST_IGNORED = {4: MIN_PREFIX_LENGTH - 1, 6: 0}
"""By family, the prefix length up to which the host's own routes yield to a shared subnet."""


class Layout(Struct, frozen=True, dict=True):
    """Everything that is derived from a host's settings, meshes and network state. *Devices* are plain WireGuard
    clients, such as phones. A *shared subnet* is a LAN that a member routes for the mesh, as its subnet router.
    A *service address* is one IPv4 address that several members serve. *Split tunnelling* (`exit use --except`) lets
    chosen destinations and Unix accounts of this host bypass its exit node."""

    settings: HostSettings
    meshes: tuple[MeshOnHost, ...]  # IPv4 is off in those whose network clashes with one of the host.
    facts: HostFacts  # A snapshot of the kernel's network state.
    has_kill_switch: bool  # Whether internet traffic has to use an exit node.
    confined: frozenset[IPv6Network] = frozenset()  # The disabled devices, which may only send DNS queries.

    # Using an exit node.

    @property
    def exit_families(self) -> tuple[int, ...]:
        """The IP versions that are routed to an exit node. The configuration key `acceptDefaults` covers only IPv6."""
        if not self.has_kill_switch:
            return ()
        return (4, 6) if self.settings.exit.use else (6,)

    @property
    def ipv4_uses_exit(self) -> bool:
        return 4 in self.exit_families

    @property
    def sends_dns_to_exit(self) -> bool:
        """Whether even queries to DNS servers on the LAN use the exit node. `local_names` keeps them on the LAN."""
        return self.ipv4_uses_exit and not self.settings.exit.local_names

    @cached_property
    def exit_sources(self) -> list[Network]:
        """The networks behind this host: all private ones, and the subnets that it routes. Packets that it forwards
        from there use the exit node."""
        return [*NOT_INTERNET, *self.routed_subnets]

    @cached_property
    def exit_exempt(self) -> list[Network]:
        """The local destinations, which bypass the exit node."""
        behind_this_host = self.exit_sources  # As destinations, the same networks are local.
        containers = _networks(link for link in self.facts.links if link.is_for_containers)
        exempt = [*behind_this_host, *containers]

        # A public LAN counts only if this host is its IPv6 router, and its prefix is /64 or longer. Otherwise a hostile
        # router could declare any part of the internet to be local.
        forwards_ipv6 = self.facts.sysctls.get(GLOBAL_FORWARDING[6]) == "1"
        if forwards_ipv6:
            lans = _networks(filter(self.is_gateway_for, self.facts.links))
            exempt += (each for each in lans if each.version == 6 and each.prefixlen >= 64)
        return exempt

    @property
    def excepted_networks(self) -> Collection[Network]:
        """The destinations that bypass the exit node by split tunnelling.

        They are kept out of `exit_exempt`, because they must not affect the members that use this host as their exit
        node. `exit_exempt` also applies to those members' packets, and decides which of them are masqueraded."""
        return self.settings.exit.exceptions.networks

    @property
    def excepts_queries(self) -> bool:
        """Whether `excepted_networks` also apply to DNS queries. On an exit node they do not, because its resolver asks
        on behalf of other members."""
        return not self.sends_dns_to_exit and not self.is_exit

    @property
    def excepted_users(self) -> list[int]:
        """The ids of the Unix accounts whose traffic bypasses the exit node by split tunnelling."""
        # Two accounts act for other machines: the kernel routes forwarded packets as root, and the daemon sends DNS
        # queries for others. The commands refuse both, but a stored id may have become the daemon's since.
        root_and_daemon = {0, self.facts.user}
        return sorted(set(self.settings.exit.exceptions.users) - root_and_daemon)

    def is_gateway_for(self, link: HostLink) -> bool:
        """Whether this host is the internet gateway of the machines on this link."""
        has_uplink = any(each.default_routes for each in self.facts.links)
        return link.is_for_containers or (has_uplink and not link.default_routes and not link.is_tunnel)

    @cached_property
    def direct_dns(self) -> list[Network]:
        """The networks whose DNS servers bypass the exit node. A containerized server's own queries still use it."""
        return _networks(link for link in self.facts.links if link.is_for_containers or not self.sends_dns_to_exit)

    # The subnets that this host routes for members, and its service as an exit node.

    @property
    def is_exit(self) -> bool:
        """Whether `exit offer` has set up an exit node here. `advertiseDefaults` leaves the setup to the user."""
        return self.settings.exit.offer is True

    @property
    def advertises_default(self) -> bool:
        """Whether `::/0` is among the prefixes `behind` this node, which are those that it advertises."""
        return DEFAULT_ROUTE in self.settings.routes.behind

    @cached_property
    def own_subnets(self) -> list[Network]:
        """This host's own shared subnets (`smeg-cli share`)."""
        return [*(share.network for share in self.settings.shared.ipv4), *self.settings.shared.ipv6]

    @cached_property
    def configured_subnets(self) -> list[Network]:
        """The subnets in the configuration key `advertise`."""
        return sorted(self.settings.routes.behind - {DEFAULT_ROUTE, *self.settings.shared.ipv6})

    @cached_property
    def routed_subnets(self) -> list[Network]:
        """All subnets for which this host is a subnet router."""
        return [*self.own_subnets, *self.configured_subnets]

    @cached_property
    def two_way_subnets(self) -> list[Network]:
        """The shared subnets whose hosts may open connections into the mesh."""
        return [each for each in self.own_subnets if each in self.settings.shared.both_ways]

    @cached_property
    def initiating_subnets(self) -> list[Network]:
        """The subnets whose machines may initiate connections to members, without source NAT."""
        return [*self.two_way_subnets, *self.configured_subnets]

    @cached_property
    def masqueraded(self) -> list[Network]:
        """The shared subnets towards which the members' addresses are masqueraded."""
        shared = self.settings.shared
        ipv6 = (network for network, is_translated in shared.ipv6.items() if is_translated)
        return [*(share.network for share in shared.ipv4 if share.translated), *ipv6]

    @cached_property
    def denied_to_exit_users(self) -> list[Network]:
        """The networks that members may not reach through this exit node: private ones, and the IPv6 prefixes of LANs,
        whose hosts rely on their router's firewall. The prefix of an uplink without private IPv4 counts as internet."""
        lans = []
        for link in self.facts.links:
            is_ipv6_uplink = 6 in link.default_routes
            if not is_ipv6_uplink or _has_private_ipv4(link):
                lans.append(link)
        return [*NOT_INTERNET, *(each for each in _networks(lans) if each.version == 6)]

    def mapped_subnets(self) -> Iterator[tuple[MeshOnHost, Share, IPv4Network]]:
        """Each shared subnet of this host that has a mapped subnet (1:1 NAT), with the mesh and the mapped prefix."""
        for mesh in self.meshes:
            for share in mesh.local_subnets:
                if mesh.address is None:
                    continue
                mapped = mapped_subnet_of(mesh.address.network, share)
                if mapped:
                    yield mesh, share, mapped

    def own_mapped_addresses(self) -> Iterator[tuple[MeshOnHost, IPv4Address]]:
        """The addresses in the mapped subnets that translate to this host itself."""
        for mesh, share, mapped in self.mapped_subnets():
            for address in (each.ip for link in self.facts.links for each in link.addresses):
                if address in share.network:
                    offset = int(address) - int(share.network.network_address)
                    yield mesh, mapped[offset]

    def service_addresses(self) -> Iterator[tuple[ServiceAddress, IPv4Address]]:
        """Each service address that this host serves, with the host's own address in that mesh."""
        for mesh in self.meshes:
            if mesh.address is not None:
                yield from ((service, mesh.address.ip) for service in mesh.service_addresses)

    # The meshes, their devices, and the subnets that other members share.

    @cached_property
    def own_meshes(self) -> list[Network]:
        """The networks of the meshes in which this host is a member, and of its devices."""
        ipv4 = (mesh.address.network for mesh in self.meshes if mesh.address is not None)
        return [*(mesh.overlay for mesh in self.meshes), *ipv4, *self.device_networks]

    def addresses_hidden_from(self, mesh: MeshOnHost) -> Iterator[Address]:
        """This host's addresses in other meshes that `mesh` must not reach. Bridging covers only IPv6."""
        for other in self.meshes:
            if other is mesh:
                continue
            if other.address is not None:
                yield other.address.ip
                yield from (service.address for service in other.service_addresses)
            if not (mesh.is_bridged and other.is_bridged):
                yield from (each for each in self.facts.mesh_addresses if each in other.overlay)

    @cached_property
    def device_networks(self) -> list[Network]:
        """The IPv4 networks from which the devices get their addresses."""
        return [mesh.device_network for mesh in self.meshes if mesh.device_network is not None]

    @cached_property
    def devices(self) -> list[Network]:
        return [address for mesh in self.meshes for address in mesh.devices]

    @property
    def is_bridge_by_command(self) -> bool:
        """Whether `smeg-cli bridge on` makes this host forward, as opposed to its configuration file."""
        chosen = self.settings.routes.bridged
        return any(mesh.is_bridged and mesh.id in chosen for mesh in self.meshes)

    @property
    def answers_devices(self) -> bool:
        """Whether any device, even a disabled one, has this host as its DNS server."""
        return bool(self.devices or self.confined)

    @cached_property
    def exit_devices(self) -> list[Network]:
        """The devices that send their internet traffic through this host."""
        return [address for mesh in self.meshes for address in mesh.exit_devices]

    @cached_property
    def remote_subnets(self) -> list[Network]:
        """The subnets that are routed into the meshes, with or without a router."""
        with_router = (network for mesh in self.meshes for network in mesh.remote_subnets)
        return list(dict.fromkeys((*with_router, *self.kept_subnets)))

    @cached_property
    def served(self) -> list[Network]:
        return [network for mesh in self.meshes for network in mesh.served]

    @cached_property
    def offline(self) -> list[Network]:
        """The offered subnets and bridged meshes of which at least a part has no next hop."""
        offered = (network for mesh in self.meshes for network in (*mesh.offered_subnets, *mesh.bridged))
        return not_within(offered, self.served)

    @cached_property
    def kept_subnets(self) -> dict[Network, MeshOnHost]:
        """The subnets that stay routed into a mesh without a router, each with that mesh."""
        kept = {}
        for mesh in self.meshes:
            outside_meshes = not_within(mesh.offered_subnets, self.own_meshes)
            kept.update(dict.fromkeys(outside_meshes, mesh))
        return kept

    @cached_property
    def own_routes(self) -> list[Network]:
        """The parts of the shared subnets for which the host's own routes, in any table, win."""
        foreign = (route.prefix for route in self.facts.routes if not route.is_own and route.kind == "unicast")
        winning = (prefix for prefix in foreign if prefix.prefixlen > LONGEST_IGNORED[prefix.version])
        return intersection(winning, self.remote_subnets)

    @cached_property
    def shadowed_servers(self) -> list[Network]:
        """The gateways and DNS servers of this host whose addresses are also inside another member's shared subnet."""
        return [host for host in map(ip_network, self.facts.servers) if _within(host, self.remote_subnets)]

    @cached_property
    def public_links(self) -> list[Network]:
        """The directly connected public networks that are not `exit_exempt`."""
        return [network for network in _networks(self.facts.links) if not _within(network, self.exit_exempt)]

    def _own_addresses(self) -> list[Network]:
        """This host's addresses in its meshes and in its mapped subnets, each as a network of one address."""
        addresses: list[Address] = list(self.facts.mesh_addresses)
        addresses += [address for _, address in self.own_mapped_addresses()]
        addresses += [mesh.address.ip for mesh in self.meshes if mesh.address is not None]
        return [ip_network(address) for address in addresses]

    def networks(self) -> Mapping[str, Collection[Network]]:
        """The elements of the nftables address sets, which `packet_path.py` describes. The sets keep their released
        names, which `nft list` shows, even where a property is clearer."""
        own_addresses = self._own_addresses()
        bridged_meshes = [network for mesh in self.meshes for network in mesh.bridged]
        meshes = [*self.own_meshes, *bridged_meshes]
        exit_devices_added_elsewhere = [address for mesh in self.meshes for address in mesh.foreign_devices]
        # The bridge of containers has no carrier until the first one starts.
        directly_connected = _networks(link for link in self.facts.links if link.has_carrier or link.is_for_containers)
        exit_dns_servers: list[Network] = [ip_network(address) for address in EXIT_DNS_IPS]
        reached_only_through_mesh = [*meshes, *self.remote_subnets, *exit_dns_servers]

        return {
            "own": own_addresses,
            "meshes": meshes,
            "devices": self.devices,
            "confined": self.confined,
            "twins": _twins(each for mesh in self.meshes for each in mesh.failover_devices),
            "own_twins": _twins(own_addresses),
            "backed_up": [each for mesh in self.meshes for each in mesh.backed_up_devices],
            "carried": [each for mesh in self.meshes for each in mesh.carried_devices],
            "exit_devices": self.exit_devices,
            "foreign_devices": exit_devices_added_elsewhere,
            "shared": self.remote_subnets,  # Shared by others, unlike `settings.shared`.
            "offline": self.offline,
            "served": self.served,
            "local": [*directly_connected, *self.shadowed_servers],
            "own_routes": self.own_routes,
            "public_links": self.public_links,
            "cgnat": [CGNAT],
            "not_internet": NOT_INTERNET,
            "private": self.exit_sources,
            "near": self.exit_exempt,
            "direct_dns": self.direct_dns,
            "excepted": self.excepted_networks,
            "never_excepted": reached_only_through_mesh,
            "offered": self.routed_subnets,
            "invited": self.initiating_subnets,
            "both_ways": self.two_way_subnets,
            "translated": self.masqueraded,
            "closed_to_users": self.denied_to_exit_users,
        }


def _twins(addresses: Iterable[Network]) -> list[Network]:
    return [IPv6Network(twin(each.network_address)) for each in addresses if isinstance(each, IPv6Network)]


def _within(network: Network, others: Iterable[Network]) -> bool:
    return any(network.network_address in each and network.prefixlen >= each.prefixlen for each in others)


def _networks(links: Iterable[HostLink]) -> list[Network]:
    return [address.network for link in links for address in link.addresses]


def _has_private_ipv4(link: HostLink) -> bool:
    return any(isinstance(each.ip, IPv4Address) and is_private(IPv4Network(each.ip)) for each in link.addresses)
