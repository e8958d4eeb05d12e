"""Holds a snapshot of one mesh, from which the paths and the WireGuard interface are computed.

A member's *default path* follows from the member list. Two ends may negotiate another, in an *agreement*.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from ipaddress import IPv6Network

from msgspec import Struct, field

from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, Route
from smeg.messages import RoutesChanged
from smeg.model.devices.device_list import Device
from smeg.model.membership.members import Members
from smeg.model.tunnels.path_state import DEFAULT_STATE, AgreedPath, PathState
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.hops import Hops
from smeg.util.replacing import replace


class View(Struct, frozen=True, dict=True):
    mesh: str
    own: NodeKey
    members: Members
    pruned: frozenset[NodeKey]
    routes: tuple[Route, ...]
    listen_port: int
    mtu: int
    keepalive: int
    """Seconds between the packets with which a client keeps its NAT mapping open."""
    own_routes: tuple[Route, ...] = ()
    """Routes for packets from this node's own address, where they differ from `routes`."""
    served_devices: tuple[Device, ...] = ()
    """The devices that have their tunnel with this node."""
    standby_keys: tuple[bytes, ...] = ()
    """The keys of devices for which this node is the spare peer. They may handshake here, but get no allowed IPs."""
    failover_keys: frozenset[bytes] = frozenset()
    """The keys of devices whose file has two peers. They may send from their twin addresses, even on standby."""
    confined_keys: tuple[bytes, ...] = ()
    """The keys of disabled devices whose tunnels a firewall limits to DNS. They get only their IPv6 addresses."""
    unconfined_keys: tuple[bytes, ...] = ()
    """The keys of disabled devices that wait for that firewall. They keep their sessions, but get no allowed IPs."""
    ipv4: tuple[Route, ...] = ()
    """IPv4 networks behind members, as IPv4-mapped prefixes. They get allowed IPs here, but no routes."""
    ipv4_addresses: Mapping[NodeKey, IPv6Network] = field(default_factory=dict)
    """The IPv4 address of each other member, as an IPv4-mapped prefix."""
    device_ipv4: Mapping[IPv6Network, IPv6Network] = field(default_factory=dict)
    """The IPv4 addresses of devices, by their IPv6 addresses. Both take the same tunnel."""
    states: Mapping[NodeKey, PathState] = field(default_factory=dict)
    """The path state of each member that is not on a working default path."""
    dial_back_keys: tuple[bytes, ...] = ()
    """Temporary WireGuard keys with which other nodes handshake once, to test whether this node is reachable."""
    rekeyed: frozenset[NodeKey] = frozenset()
    """Members that can still be reached by their former keys, too."""
    down: frozenset[NodeKey] = frozenset()
    """Members whose daemon is down while the host is up."""
    blocked: frozenset[IPv6Network] = frozenset()
    """The addresses of expired devices that an unsupported peer may still serve."""
    offered: frozenset[IPv6Network] = frozenset()
    """The subnets and bridged meshes that this node accepts, even those without a router. IPv4 is IPv4-mapped."""

    @property
    def disabled_keys(self) -> tuple[bytes, ...]:
        """The keys of the disabled devices that are WireGuard peers. No report counts them as tunnels."""
        return (*self.confined_keys, *self.unconfined_keys)

    def with_routes(self, chosen: RoutesChanged) -> View:
        return replace(
            self,
            routes=chosen.routes,
            own_routes=chosen.own_routes,
            ipv4=chosen.ipv4,
            ipv4_addresses=chosen.ipv4_addresses,
            device_ipv4=chosen.device_ipv4,
            blocked=chosen.blocked,
            offered=chosen.offered,
        )

    def state_of(self, member: NodeKey) -> PathState:
        return self.states.get(member, DEFAULT_STATE)

    def awaits_dial_from(self, member: Member | None) -> bool:
        """Whether that member is behind NAT, so that only it can start or repair its tunnel with this node."""
        return member is not None and self.own in self.members and self.members[self.own].awaits_dial_from(member)

    def member_routes(self, keys: Iterable[NodeKey]) -> Iterator[Route]:
        """The routes to the IPv6 addresses of these members, including the address of a key that was rotated."""
        for member in filter(None, map(self.members.get, keys)):
            yield Route(host_prefix(member.address), member.key)
            former = member.certified.former if member.key in self.rekeyed else None
            if former:
                yield Route(host_prefix(overlay_address(self.mesh, former.wireguard)), member.key)

    def ipv4_routes(self) -> Iterator[Route]:
        """The routes to IPv4 subnets and devices, as IPv4-mapped IPv6 prefixes."""
        yield from self.ipv4
        if self.device_ipv4:
            to_devices = (route for route in self.routes if route.prefix in self.device_ipv4)
            yield from (Route(self.device_ipv4[route.prefix], route.via) for route in to_devices)

    @cached_property
    def agreed_hops(self) -> Mapping[NodeKey, NodeKey]:
        """Member → the agreed next hop. For a direct path that is the member itself."""
        hops: dict[NodeKey, NodeKey] = {}
        for key, state in self.states.items():
            hop = state.agreement.hop_to(key)
            if hop:
                hops[key] = hop
        return hops

    @cached_property
    def direct_candidates(self) -> Mapping[NodeKey, tuple[Endpoint, ...]]:
        """The candidate endpoints of each member with which a hole-punched path is being probed or used."""
        agreements = ((key, state.agreement) for key, state in self.states.items())
        return {key: each.endpoints for key, each in agreements if each.has_candidates}

    @cached_property
    def being_probed(self) -> frozenset[NodeKey]:
        """The members with which a hole-punched path is being probed, and not used yet."""
        return frozenset(key for key, state in self.states.items() if state.agreement.udp is AgreedPath.PROBING)

    @cached_property
    def by_tcp(self) -> Mapping[NodeKey, Endpoint]:
        """The local endpoint of each member to which this node sends over TCP."""
        return {key: state.chosen_tcp for key, state in self.states.items() if state.chosen_tcp is not None}

    @cached_property
    def roamed_relays(self) -> Mapping[NodeKey, Endpoint]:
        """The relays that WireGuard reaches at another endpoint than the configured one, each with that endpoint."""
        return {key: state.roamed_to for key, state in self.states.items() if state.roamed_to is not None}

    @cached_property
    def silent_peers(self) -> frozenset[NodeKey]:
        """On a client: the peers that it reaches through its relay, because their direct tunnels do not answer."""
        if not self.is_client:
            return frozenset()
        silent = (key for key, state in self.states.items() if state.silence and not state.agreement.initiates_tcp)
        return frozenset(filter(self.members.is_peer, silent))

    @cached_property
    def relays_by_endpoint(self) -> Mapping[Endpoint, NodeKey]:
        """Who may relay the packets that come from an endpoint: a peer that publishes it, or one reached over TCP."""
        published = {at: key for key in self.members.peers for at in self.members[key].direct_endpoints}
        local_tcp_ports = {state.tcp: key for key, state in self.states.items() if state.tcp is not None}
        return published | local_tcp_ports

    @cached_property
    def paths(self) -> DerivedPaths:
        """Derives the relays, and the `hops` to some or all members. This node has to be a member."""
        own = self.members[self.own]
        return DerivedPaths(
            own, self.members, self.pruned, self.agreed_hops, self.direct_candidates, self.silent_peers, self.down
        )

    @cached_property
    def hops(self) -> Hops:
        return self.paths.hops()

    @cached_property
    def needs_keepalives(self) -> bool:
        """Whether the others cannot dial this node, and so depend on its packets to find it."""
        return self.is_client or (self.own in self.members and self.members[self.own].is_undiallable_peer)

    @cached_property
    def is_client(self) -> bool:
        own = self.members.get(self.own)
        return own is not None and own.role is Role.CLIENT
