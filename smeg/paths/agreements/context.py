"""Holds the state that all parts of path negotiation share, and routes their messages to other members.

A tunnel is *silent* while it does not answer. A *detour* is a path between two peers through a third one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from collections.abc import Set as AbstractSet

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint, is_private, may_be_public_ipv4
from smeg.documents.keys import NodeKey, Secret
from smeg.model.membership.members import Members
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.paths.agreements.path_messages import FOLLOW_UPS, NOT_ABOUT_PATHS, Kind, PathMessage, on_local_networks, write
from smeg.paths.agreements.sequence_numbers import SequenceNumbers
from smeg.paths.evidence.endpoint_search import RETURN_GRACE
from smeg.paths.evidence.path_mtu import MIN_MTU
from smeg.paths.relays import ClientRelays, Relays
from smeg.schedule import Schedule

CONNECTED_FOR = 10.0
"""Seconds after a client's message for which follow-up messages to that client go through its relay only."""


class PathContext:
    def __init__(self, mesh: str, own: NodeKey, identity: Secret, wall: Callable[[], int]) -> None:
        self.mesh = mesh
        self.own = own
        self._identity = identity
        self.numbers = SequenceNumbers(wall)
        self.members = Members()
        self.margin = TimeoutMargin[NodeKey]()
        self.pruned: frozenset[NodeKey] = frozenset()
        self.offline: frozenset[NodeKey] = frozenset()
        """Members from which no gossip is expected, including the pruned ones."""
        self.down: frozenset[NodeKey] = frozenset()
        """Members whose daemon is down while their host is up."""
        self.relays = Relays(self.members, self.pruned, self.down)
        self._returned_at: dict[NodeKey, float] = {}
        """The start of each tunnel's grace period (`grant_grace`), while that is recent or the tunnel is silent."""
        self._connected_to_relay: dict[NodeKey, float] = {}
        """The clients that have just sent a message through their relays, and until when that counts."""
        self.silent: Mapping[NodeKey, m.Silence] = {}
        self.silent_through_relay: frozenset[NodeKey] = frozenset()
        self.direct_works: frozenset[NodeKey] = frozenset()
        """Members whose negotiated direct path has answered."""
        self.stats: Mapping[bytes, PeerStats] = {}
        """WireGuard's counters at the last poll, by public key."""
        self.detours: Mapping[NodeKey, NodeKey] = {}
        """Peers whose tunnel does not answer → the peer that relays to them."""
        self.own_endpoints: tuple[Endpoint, ...] = ()
        """The endpoints at which this node's own WireGuard may be reached on its networks."""
        self.agreed: AbstractSet[NodeKey] = frozenset()
        """Members with which a relay or a direct path was agreed on."""
        self.tcp: m.TcpTunnels = m.TcpTunnels(mesh)
        """The members whose packets go over TCP."""
        self.udp_restored: frozenset[NodeKey] = frozenset()
        """The members among them that UDP would reach again."""
        self.small_packets_only: frozenset[NodeKey] = frozenset()
        """The members to which only small packets get through."""
        self._hears_nobody = False
        self.udp_blocked = False
        """Whether no member answers by UDP. Then a tunnel that is not reported as silent is only idle."""
        self.has_dialled_only_localhost = False
        """Whether this node has reached its mesh only through a forwarded port, as after `smeg-cli add`."""

    def update(self, message: Message) -> None:
        match message:
            case m.MembersChanged():
                self.members = message.members
                self.relays = Relays(self.members, self.pruned, self.down)
            case m.RttsMeasured():
                self.margin.set_rtts(message.members, message.least)
            case m.PeerLagChanged():
                self.margin.set_peer_lag(message.seconds)
            case m.LivenessChanged():
                self.pruned = message.pruned
                self.offline = message.offline
                self.down = message.down
                self.relays = Relays(self.members, self.pruned, self.down)
            case m.TunnelsPolled():
                self.silent = message.silent
                self.silent_through_relay = message.silent_through_relay
                self.direct_works = message.direct_works
                self.udp_restored = message.udp_restored
                self.own_endpoints = message.own_endpoints or self.own_endpoints
                self.udp_blocked = message.udp_blocked
            case m.PeerStatsRead():
                self.stats = message.stats
            case m.PathsMeasured():
                self.small_packets_only = frozenset(key for key, path in message.paths.items() if path.size < MIN_MTU)
            case m.HostsReached():
                self.has_dialled_only_localhost = message.hosts == {LOCALHOST}
            case m.IsolationChanged():
                self._hears_nobody = message.hears_nobody
            case m.TcpTunnels():
                self.tcp = message

    def grant_grace(self, members: Iterable[NodeKey], now: float) -> None:
        """Discount the silence of these tunnels until now, because a daemon is back or an address has changed."""
        returns = self._returned_at | dict.fromkeys(members, now)
        self._returned_at = {key: at for key, at in returns.items() if key in self.silent or now < at + RETURN_GRACE}

    def silent_since(self, key: NodeKey) -> float:
        """Since when a tunnel has been silent although the member's daemon runs."""
        since = self.silent[key].since
        return max(since, self._returned_at.get(key, since))

    def may_ask(self, key: NodeKey, schedule: Schedule) -> bool:
        """Whether a silent tunnel is a reason to ask this member for another path. It is not while the member's daemon
        is down or just back, because the request would arrive when the tunnel works again."""
        returned_at = self._returned_at.get(key)
        if returned_at is not None and schedule.now < returned_at + RETURN_GRACE:
            schedule.wake_at(returned_at + RETURN_GRACE)
            return False
        return key not in self.down

    def is_live_peer(self, key: NodeKey) -> bool:
        return key != self.own and key not in self.pruned and self.members.rings.is_peer(key)

    def reaches(self, key: NodeKey) -> bool:
        """Whether this member is a live peer, and the tunnel between it and this node answers."""
        return self.is_live_peer(key) and (self.replies_over_tcp(key) or not self.is_unreachable(key))

    def replies_over_tcp(self, key: NodeKey) -> bool:
        """Whether the member has initiated WireGuard over TCP, and WireGuard here replies that way. The open socket
        alone does not show that, because it outlives its use."""
        return key in self.tcp.accepted and self.endpoint_of(key) == Endpoint(LOCALHOST, self.tcp.accepted[key])

    def endpoint_of(self, key: NodeKey) -> Endpoint | None:
        """The endpoint that WireGuard had for a member at the last poll."""
        member = self.members.get(key)
        tunnel = self.stats.get(member.certified.wireguard) if member is not None else None
        return tunnel.endpoint if tunnel is not None else None

    def is_unreachable(self, key: NodeKey) -> bool:
        """Whether the tunnel with a peer does not answer, or would not if it were used."""
        return key in self.silent or (self.udp_blocked and key not in self.tcp.initiated)

    def unreachable_peers(self) -> AbstractSet[NodeKey]:
        if not self.udp_blocked:
            return self.silent.keys()
        return {key for key in self.members.rings.peers if self.is_unreachable(key)}

    def client_relays(self, key: NodeKey) -> ClientRelays | None:
        """The relays that every node derives for a client. None for a peer, and while no peer is alive."""
        member = self.members.get(key)
        return self.relays.of(member) if member is not None and member.role is Role.CLIENT else None

    def is_decrypted(self, key: NodeKey) -> bool:
        """Whether relays decrypt the packets between this node and a member."""
        return self.relays.is_decrypted(self.own) or self.relays.is_decrypted(key)

    @property
    def has_no_relay(self) -> bool:
        """Whether this node is a client and no peer is alive."""
        own = self.members.get(self.own)
        return own is not None and own.role is Role.CLIENT and self.client_relays(self.own) is None

    def waits_for(self, key: NodeKey) -> bool:
        """Whether a member is a live peer behind NAT, so that only it can start or repair its tunnel with this node."""
        own = self.members.get(self.own)
        return own is not None and self.is_live_peer(key) and own.waits_for(self.members[key])

    def is_on_same_lan(self, key: NodeKey) -> bool:
        """Whether a member seems to be in a network of this node, and accepts connections there."""
        member = self.members.get(key)
        return member is not None and bool(on_local_networks(member.record.gossip, self.own_endpoints))

    def is_own_port_forwarded_to_peer(self) -> bool:
        """Whether all peers that can be dialled are in this node's private network, and the router seems to forward
        the number of this node's WireGuard port to one of these peers."""
        own_ports = {endpoint.port for endpoint in self.own_endpoints}
        is_forwarded = False
        for key in filter(self.is_live_peer, self.members.rings.peers):
            record, reached_at = self.members[key].record, self.endpoint_of(key)
            if not record.diallable:
                continue
            if reached_at is None or not (
                is_private(reached_at.host) and on_local_networks([reached_at], self.own_endpoints)
            ):
                return False
            is_forwarded |= any(may_be_public_ipv4(at.host) and at.port in own_ports for at in record.wireguard)
        return is_forwarded

    def note_first_hop(self, message: PathMessage, sender: NodeKey, now: float) -> None:
        """Note that a client is connected to its relay, if the message has come that way."""
        self.expire(now)
        first_hop, relays = self.own if sender == message.author else sender, self.client_relays(message.author)
        if relays is not None and first_hop == relays.relay and message.hops <= 1:
            self._connected_to_relay[message.author] = now + CONNECTED_FOR

    def expire(self, now: float) -> None:
        self._connected_to_relay = {key: until for key, until in self._connected_to_relay.items() if now < until}

    def next_hops(self, message: PathMessage) -> list[NodeKey]:
        """The members to which this node sends a negotiation message.

        - A client sends it to its own relay, which observes the client's public endpoint, and also straight to an
          addressee on the same LAN. While it hears no member, it skips the relay, where stale retries would pile up.
        - A peer sends a message for another peer to that peer, or to the relay between the two.
        - A peer sends a message for a client to all peers to which the client may be connected. If the client has just
          sent a message through its relay, that relay is enough for follow-up messages.
        """
        if self.own not in self.members:
            return []
        key = message.to
        own_relays, their_relays = self.client_relays(self.own), self.client_relays(key)
        if own_relays is not None or self.has_no_relay:
            hops = [own_relays.relay] if own_relays is not None and not self._hears_nobody else []
            return [*hops, key] if self.is_on_same_lan(key) else hops
        if key not in self.members or key in self.pruned:
            return []
        if their_relays is None:
            return [self.detours.get(key, key)]
        return self._hops_to_client(message, their_relays.relay)

    def _hops_to_client(self, message: PathMessage, relay: NodeKey) -> list[NodeKey]:
        key = message.to
        near = {relay, *self.members.rings.upstream(key, self.pruned)}
        if message.author == self.own and self.members[self.own].is_undiallable_peer:
            # Only another peer can tell the client where this node's packets come from.
            near = near - {self.own} or near
        is_straight_from_client = message.hops == 0 and not self.members.rings.is_peer(message.author)
        if self.own in near and message.author != self.own and not is_straight_from_client:
            # The other peers near the client have got the message, too.
            return [key]
        if message.kind in FOLLOW_UPS and relay in near and key in self._connected_to_relay:
            near = {relay}
        return [key if peer == self.own else self.detours.get(peer, peer) for peer in sorted(near)]

    def awaits_endpoint(self, message: PathMessage) -> bool:
        """Whether to delay forwarding this message until the next poll of WireGuard shows its author's endpoint."""
        author = self.members[message.author]
        if message.kind in NOT_ABOUT_PATHS or message.hops:
            return False
        if author.is_undiallable_peer:
            # The last poll may still show the private endpoint that this node had planned.
            return True
        if author.role is not Role.CLIENT:
            # The member may have begun to send over TCP just now.
            return author.key in self.tcp.accepted and not self.reaches(author.key)
        return self.endpoint_of(author.key) is None

    def new_message(self, kind: Kind, to: NodeKey, body: bytes = b"") -> PathMessage:
        """A new message with the next sequence number."""
        return PathMessage(kind, self.own, to, self.numbers.next_for(to), () if body else self.own_endpoints, body=body)

    def agreement(self, message: PathMessage) -> PathMessage:
        """The message that agrees to what another member has asked for."""
        return PathMessage(Kind.AGREED, self.own, message.author, message.number, self.own_endpoints)

    def send(self, hop: NodeKey, message: PathMessage) -> Message:
        return m.SendMember(self.mesh, m.Channel.PATHS, hop, write(self.mesh, message, self._identity))

    def send_via_relays(self, message: PathMessage) -> list[Message]:
        """Send a message along the default path, which does not depend on the tunnel between the two ends."""
        return [self.send(hop, message) for hop in self.next_hops(message)]
