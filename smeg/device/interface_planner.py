"""Works out what an interface should look like, from the newest messages about the mesh."""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import replace
from ipaddress import IPv6Address

from smeg import messages as m
from smeg.core import Message
from smeg.device.desired_state import View, desired_state
from smeg.device.former_keys import still_used
from smeg.device.hops import Hops
from smeg.device.inherited_paths import inherited_paths
from smeg.device.member_endpoints import MemberEndpoints, Resolver
from smeg.device.recursive_routes import outside
from smeg.device.relays import Relays
from smeg.device.route_sizes import ipv4_partners, leading_to
from smeg.device.trials import Trial, has_session
from smeg.documents.addresses import overlay_prefix
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.messages.paths import LOCALHOST
from smeg.model.device import DeviceState, PeerStats, WgPeer
from smeg.model.static_clients import StaticClient, still_valid


class InterfacePlanner:
    """`wall` gives seconds since 1970."""

    def __init__(
        self, view: View, resolver: Resolver, wall: Callable[[], int], worked: Iterable[Endpoint] = ()
    ) -> None:
        """`worked`: endpoints at which WireGuard has answered to earlier daemons."""
        self.view = view
        """Everything that the state of the interface follows from."""
        self._resolver = resolver
        self._overlay = overlay_prefix(view.mesh)
        self.endpoints = MemberEndpoints(view.mesh, resolver, worked)
        self._silent: AbstractSet[NodeKey] = frozenset()
        """Members whose tunnels do not answer, or would not without a relay."""
        self._ports: Mapping[NodeKey, int] = {}
        self._served: Mapping[NodeKey, int] = {}
        """The local ports of members, for packets over the gossip connection that this node or the member has begun."""
        self._wanted_by_tcp: frozenset[NodeKey] = frozenset()
        self._wall = wall
        self._preshared = m.PresharedWanted(view.mesh, 0, {})
        self._applied = m.PresharedApplied(view.mesh, 0, {}, 0)
        self._state_without_keys: DeviceState | None = None
        """The last state, without preshared keys."""
        self._hops = Hops(frozenset(), {})
        """How the members are reached, in the last plan."""
        self._inherited: Mapping[bytes, WgPeer] | None = None
        """Tunnels that an earlier daemon has left. They are kept here from the opening of the interface until the
        members are known."""
        self._static_clients: tuple[StaticClient, ...] = ()
        """All devices without a daemon that this node vouches for, also those that have expired."""

    def update(self, message: Message) -> bool:
        """Take in a message. Returns whether the interface may have to change."""
        before = self.view
        match message:
            case m.MembersChanged():
                rekeyed = still_used(message.members, self._wall())
                self.view = replace(before, members=message.members, rekeyed=rekeyed)
                relayed = self._hops.relayed.items()
                left = {key: by for key, by in relayed if key in message.members and by in message.members}
                self._hops = replace(self._hops, relayed=left)
                self._update_diverted()
            case m.LivenessChanged():
                self.view = replace(before, pruned=message.pruned, down=message.down)
            case m.PathsChanged():
                self.view = replace(before, detours=message.hops, dialled=message.dialled)
                self.endpoints.agreed(message.dialled, message.extra_endpoints)
                self._wanted_by_tcp = message.by_tcp
                self._update_diverted()
                self._update_tcp()
            case m.TunnelsSeen():
                self._silent = message.silent.keys()
                self._update_diverted()
            case m.TcpTunnels():
                before_served, self._ports, self._served = self._served, message.begun, message.served
                return self._update_tcp() or before_served != message.served
            case m.HostsReached():
                self.endpoints.gossip_hosts = message.hosts
            case m.MembersFoundAt() if self.endpoints.found_at(message.endpoints, before.members):
                return True
            case m.RoutesChanged():
                self.view = replace(before, routes=message.routes, own_routes=message.own_routes, ipv4=message.ipv4)
            case m.DeviceConfigured():
                self.view = replace(before, mtu=message.mtu, keepalive=message.keepalive, behind=message.behind)
            case m.DialBacksExpected():
                self.view = replace(before, dial_back_keys=message.keys)
            case m.PresharedWanted():
                self._preshared = message
                return True
            case m.StaticClientsServed():
                self._static_clients = message.clients
                return self.drop_expired()
        return self.view is not before

    def _update_diverted(self) -> None:
        """A client reaches peers through its relay while their tunnels do not answer, unless their packets take the
        gossip connection."""
        candidates = self._silent - self._wanted_by_tcp if self.is_client() else ()
        silent = frozenset(filter(self.view.members.rings.is_peer, candidates))
        if silent != self.view.silent:
            self.view = replace(self.view, silent=silent)

    def take_over(self, left: DeviceState, stats: Mapping[bytes, PeerStats]) -> None:
        """Take over the interface as it was opened. Peers with a session keep the endpoints that WireGuard uses."""
        self.view = replace(self.view, listen_port=left.listen_port)
        if left.peers and not self._preshared.version:
            keys = {key: peer.preshared for key, peer in left.peers.items() if peer.preshared is not None}
            self._preshared = replace(self._preshared, keys=keys, own=left.public_key)
        recent = {key: each for key, each in stats.items() if has_session(each)}
        self.endpoints.take_over({key: each.endpoint for key, each in recent.items() if each.endpoint is not None})
        self._inherited = {key: peer for key, peer in left.peers.items() if key in recent}

    def inherited_paths(self) -> list[m.PathsInherited]:
        """The paths that the earlier daemon had agreed on with others. They are reported once, as soon as the members
        are known."""
        if self._inherited is None or self.view.own not in self.view.members:
            return []
        left, self._inherited = self._inherited, None
        hops = inherited_paths(self.view, left.values())
        keys = self.wireguard_keys(key for key, hop in hops.items() if key == hop)
        endpoints = {key: left[wireguard].endpoint for key, wireguard in keys.items()}
        dialled = {key: (endpoint,) for key, endpoint in endpoints.items() if endpoint is not None}
        if hops:
            self.view = replace(self.view, detours=hops, dialled=dialled)
        return [m.PathsInherited(self.view.mesh, hops, dialled)]

    def _update_tcp(self) -> bool:
        """Work out which members' packets take the gossip connection. Returns whether that has changed."""
        ports = {key: port for key, port in self._ports.items() if key in self._wanted_by_tcp}
        by_tcp = {key: Endpoint(LOCALHOST, port) for key, port in ports.items()}
        if by_tcp == self.by_tcp:
            return False
        self.endpoints.by_tcp = by_tcp
        return True

    @property
    def by_tcp(self) -> Mapping[NodeKey, Endpoint]:
        """Members whose packets take the gossip connection, each with the local endpoint to which WireGuard sends
        them."""
        return self.endpoints.by_tcp

    def drop_expired(self) -> bool:
        """Devices without a daemon keep their tunnels until they expire, and so do former keys. Returns whether any has
        expired, or is new."""
        clients, rekeyed = still_valid(self._static_clients, self._wall()), still_used(self.view.members, self._wall())
        if (clients, rekeyed) == (self.view.static_clients, self.view.rekeyed):
            return False
        self.view = replace(self.view, static_clients=clients, rekeyed=rekeyed)
        return True

    def choose_again(self, peers: Container[bytes], now: float) -> bool:
        """Choose the endpoints of these peers again, because names and routes of the underlay change. Returns whether
        any peer has another endpoint now."""
        return self.endpoints.choose_again(peers, self.view, now)

    def try_next(self, trials: Mapping[bytes, Trial], now: float) -> list[bytes]:
        """Choose the next endpoint for each of these peers. Returns the peers that have to be removed and added again
        for that."""
        return self.endpoints.try_next(trials, self.relayed, self.view, now)

    def silent(self, trials: Mapping[bytes, Trial]) -> dict[NodeKey, m.Silence]:
        """The members whose tunnels do not answer. Local ports that stand for the gossip connection are left out, and
        so are members behind relays: they say nothing about the direct path."""
        if not trials:
            return {}
        members = self.view.members.table.items()
        return {
            key: m.Silence(
                trial.since, tuple(at for at in trial.tried if at.host != LOCALHOST or at in member.direct_endpoints)
            )
            for key, member in members
            if (trial := trials.get(member.certified.wireguard)) is not None and key not in self.relayed
        }

    def state(self, now: float) -> DeviceState | None:
        """The state that the interface should have. None while this node is not a member."""
        state = desired_state(self.view, lambda members: self.endpoints.of(members, self.view, now))
        if state is not None:
            self._hops = self.view.hops
            state = self.endpoints.keep_open(state, self.view)
        self._state_without_keys, keys = state, self._preshared.keys
        if state is None or not keys or self._preshared.own != state.public_key:
            return state
        secured = {key: replace(state.peers[key], preshared=keys[key]) for key in keys if key in state.peers}
        return replace(state, peers={**state.peers, **secured})

    def is_served_by_tcp(self, key: NodeKey, endpoint: Endpoint) -> bool:
        """Whether this endpoint stands for a gossip connection over which a member has begun to send its packets."""
        return endpoint == Endpoint(LOCALHOST, self._served.get(key, 0))

    @property
    def relayed(self) -> Mapping[NodeKey, NodeKey]:
        """Member → the neighbour that passes on the packets of the tunnel with the member."""
        return self._hops.relayed

    def relayed_keys(self) -> set[bytes]:
        """The WireGuard keys of the members that are reached through a relay."""
        return set(self.wireguard_keys(self.relayed).values())

    def relayed_by(self, relays: Container[bytes]) -> Iterable[bytes]:
        """The WireGuard keys of the members that are reached through the relays with these WireGuard keys."""
        keys = self.wireguard_keys({*self.relayed, *self.relayed.values()})
        return (keys[member] for member, relay in self.relayed.items() if keys[relay] in relays)

    @property
    def decrypted_members(self) -> frozenset[NodeKey]:
        """The members whose packets relays have to decrypt."""
        return Relays(self.view.members, self.view.pruned).decrypted_members()

    @property
    def diverted(self) -> set[NodeKey]:
        """The members whose tunnels use a relay only until a direct path is found."""
        return {*self.view.dialled, *self.view.detours, *self.view.silent} & self.relayed.keys()

    def probe_targets(self, answers_again: AbstractSet[NodeKey], now: float) -> dict[bytes, tuple[Endpoint, ...]]:
        """The members to which a direct path is sought: diverted ones, and those that answer by UDP again. By WireGuard
        key, with the endpoints where they may be. There are none for members that have begun to use the gossip
        connection, because these probe this node themselves."""
        found = dict.fromkeys(self.wireguard_keys(self._served).values(), tuple[Endpoint, ...]())
        for member in map(self.view.members.get, self.diverted | answers_again):
            if member is None:
                continue
            found[member.certified.wireguard] = self._resolver.candidates(self.endpoints.known(member, self.view), now)
        return found

    def proven(self, answered: Mapping[bytes, Endpoint]) -> frozenset[NodeKey]:
        """Take in the endpoints at which members have answered directly. Returns these members."""
        found = set()
        for key in self.diverted:
            member = self.view.members[key]
            endpoint = answered.get(member.certified.wireguard)
            if endpoint is not None:
                found.add(key)
                self.endpoints.use(member, endpoint, self.view)
        return frozenset(found)

    def reported_state(self) -> DeviceState:
        """The state that is reported to other actors: without preshared keys, and without peers that exist only for a
        moment."""
        state, dial_back_keys = self._state_without_keys, self.view.dial_back_keys
        assert state is not None, "the interface has a state"
        if not dial_back_keys:
            return state
        return replace(state, peers={key: peer for key, peer in state.peers.items() if key not in dial_back_keys})

    def preshared(self, state: DeviceState) -> list[m.PresharedApplied]:
        """The preshared keys that the interface has now, if they have changed or if other ones were wanted."""
        wanted, report = self._preshared, self._applied
        keys = {key: peer.preshared for key in wanted.keys if (peer := state.peers.get(key)) and peer.preshared}
        if report.version and (keys, wanted.version) == (report.keys, report.wanted):
            return []
        self._applied = m.PresharedApplied(report.mesh, report.version + 1, keys, wanted.version)
        return [self._applied]

    def published(self, key: NodeKey, now: float) -> tuple[Endpoint, ...]:
        """The resolved endpoints in a member's record."""
        return self._resolver.candidates(outside(self.view.members[key].record.wireguard, self._overlay), now)

    def found(self, key: NodeKey, endpoint: Endpoint) -> None:
        """The WireGuard of this member answers at this endpoint."""
        member = self.view.members.get(key)
        if member is not None:
            self.endpoints.answers_at(member, endpoint)

    def wireguard_keys(self, members: Iterable[NodeKey]) -> dict[NodeKey, bytes]:
        known = ((key, self.view.members.get(key)) for key in members)
        return {key: member.certified.wireguard for key, member in known if member is not None}

    def direct_handshakes(self, stats: Mapping[bytes, PeerStats]) -> frozenset[NodeKey]:
        """Members with a tunnel by agreement that has completed a handshake."""
        known = ((key, self.view.members.get(key)) for key in self.view.dialled if key not in self.relayed)
        found = ((key, stats.get(member.certified.wireguard)) for key, member in known if member is not None)
        return frozenset(key for key, tunnel in found if tunnel is not None and tunnel.age is not None)

    def tunnels_to(self, members: Iterable[NodeKey]) -> set[bytes]:
        """The WireGuard keys of the peers whose tunnels get the packets to these members."""
        hops = {self._hops.via(key) for key in members}
        return set(self.wireguard_keys(hop for hop in hops if hop is not None).values())

    def members_at(self, addresses: Collection[IPv6Address]) -> frozenset[NodeKey]:
        """The other members that have these addresses, or share their IPv4 networks."""
        found = {key for address in addresses if (key := self.view.members.at(address)) is not None}
        return frozenset(found - {self.view.own}) | ipv4_partners(addresses, self.view)

    def leading_to(self, addresses: Iterable[IPv6Address]) -> frozenset[NodeKey]:
        """The members through which packets go to these addresses outside the mesh."""
        return leading_to([each for each in addresses if each not in self._overlay], self.view)

    def is_client(self) -> bool:
        """Whether this node is a client of the mesh."""
        own = self.view.members.get(self.view.own)
        return own is not None and own.role is Role.CLIENT

    def problems(self) -> list[Problem]:
        """The problems with members that cannot be reached at the endpoints in their records."""
        return self.endpoints.problems(self.view)
