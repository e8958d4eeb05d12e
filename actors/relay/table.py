"""Routes the packets of WireGuard tunnels between other members by their headers, without being able to read them.

A handshake initiation identifies its receiver by `mac1`, which is keyed with the receiver's public key. All other
packets carry a receiver index from the handshake. So a relay needs no session keys and no signalling. It learns the
endpoints of its *neighbours*, the members that it reaches directly, from its own tunnels.

A receiver index counts only between the two ends whose handshake this relay has forwarded in both directions. It leads
to a member, not to an endpoint, because endpoints change. The table also picks the busy sessions that nftables forwards
in the kernel (*offload*), and detects bulk transfers, whose packets GRO can batch.

Source: the WireGuard paper (Donenfeld, 2017), section 5.4.
"""

from collections import deque
from collections.abc import Collection, Iterable, Mapping
from math import inf
from typing import NamedTuple

from msgspec import Struct

from actors.relay.offload_fallback import EARLY_HANDSHAKE, FIRST_FALLBACK, SILENCE_NOTICED_AFTER, OffloadFallbacks
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import Flow
from smeg.model.tunnels.interface import INITIATION_BYTES, SESSION_LIFETIME, PeerStats
from smeg.util.rate_limits import TokenBuckets
from smeg.wire.wireguard import (
    COOKIE,
    COOKIE_BYTES,
    DATA,
    INITIATION,
    MIN_DATA_BYTES,
    RESPONSE,
    RESPONSE_BYTES,
    is_addressed_to,
    mac1,
    mac_key,
)

RESPONSE_TIMEOUT = 5.0
"""Seconds after which a handshake packet is not answered any more (REKEY_TIMEOUT of WireGuard)."""
CROSSING_WINDOW = 1.0
"""Seconds for which an initiation blocks one in the opposite direction, as crossing handshakes cancel each other."""
FORMER_RELAY_GRACE = 10.0
"""Seconds for which a member may go on sending to its former relay. The members do not all change it at once."""
RELAYED_SESSION_LIFETIME = SESSION_LIFETIME + RESPONSE_TIMEOUT
EXPIRE_EVERY = 0.25
"""The shortest time in seconds between two sweeps for expired sessions, because a sweep scans them all."""
HANDSHAKE_RATE = 20.0
"""The handshakes that one neighbour may begin per second."""
HANDSHAKE_BURST = 200.0
TRANSFER_PACKETS = 64
"""This many large packets of one size to one receiver are a *transfer*. The kernel forwards its GRO batches."""
MIN_TRANSFER_PACKET_BYTES = 1000
TRANSFER_PAUSE_SECONDS = 0.3
"""A sender's transfer is replaced by a newer one when it has paused for this long."""
OFFLOAD_PACKETS = 16
"""A new session is handed to the kernel after this many packets in one direction. Most pairs end or move to a direct
path before that, and one run of `nft` costs as much CPU time as a hundred packets."""
RENEWAL_OFFLOAD_AFTER = 0.3
"""Seconds until a rekeyed session is offloaded if its predecessor was, so that it survives a stop of the daemon."""
MAX_SENDERS = 4096
"""The most neighbours whose handshake rate is tracked."""
MAX_HELD = 256
"""The most packets that wait for newer endpoints. The oldest are dropped."""


class HeldPacket(NamedTuple):
    source: Endpoint
    packet: bytes
    at: float


class _PacketRun(Struct):
    """A run of large packets from one neighbour that have the same receiver and size."""

    to: bytes
    packet_bytes: int
    count: int = 0
    last_at: float = 0.0


class _Initiation(Struct):
    """A handshake that a neighbour has begun."""

    from_neighbour: bytes
    responder: bytes
    """The addressed member: the neighbour that gets the packet, or a member to which that neighbour relays."""
    at: float
    blocks_until: float
    """Until when an initiation in the opposite direction is dropped."""
    packet: bytes
    sent_to: Endpoint


class _Session(Struct):
    """Data packets with one receiver index from one neighbour."""

    to: bytes
    """The neighbour that gets them."""
    ends: frozenset[bytes]
    """The two members whose session it is."""
    until: float
    offload_at: float
    """From when the kernel forwards them: `inf` before `OFFLOAD_PACKETS`, `-inf` if offloaded before a restart."""
    packets: int = 0
    began_at: float = -inf


class RelayTable:
    """The sessions that one interface relays, by the members' WireGuard keys. Times are monotonic seconds."""

    def __init__(self, own: bytes) -> None:
        self._own_mac1_key = mac_key(own)
        self._mac1_keys: dict[bytes, bytes] = {}
        """The key of `mac1` in packets to each member. The members of the latest handshakes are last."""
        self._current_endpoints: dict[bytes, Endpoint] = {}
        self._endpoints: dict[bytes, Endpoint] = {}
        """The endpoints of the current and the former neighbours."""
        self._former_neighbours: dict[bytes, tuple[Endpoint, float]] = {}
        """Members that were neighbours recently: their endpoints, and until when they count."""
        self._neighbours: dict[Endpoint, bytes] = {}
        self._next_hops: dict[bytes, bytes] = {}
        """Member → the neighbour that gets the packets to it."""
        self._initiations: dict[tuple[bytes, bytes], _Initiation] = {}
        """The unanswered handshakes, by the neighbour that got the initiation and by its sender index."""
        self._sessions: dict[tuple[bytes, bytes], _Session] = {}
        """By the neighbour that sends, and the receiver index."""
        self._bulk_transfers: dict[bytes, _PacketRun] = {}
        """The last transfer of each neighbour."""
        self._large_packet_runs: dict[bytes, _PacketRun] = {}
        """The packets of each neighbour that may become its next transfer."""
        self._fallbacks = OffloadFallbacks()
        self._reconnected_at: dict[bytes, float] = {}
        """When each neighbour last changed its endpoint, or made a handshake with this host, as after a restart."""
        self._last_sweep_at = -inf
        self.flow_changes = 0
        """Grows whenever packets change `flows`."""
        self.held: deque[HeldPacket] = deque(maxlen=MAX_HELD)
        """The packets for which `route` has found no sender or no receiver, and that newer endpoints may explain."""
        self._rate_limits = TokenBuckets(HANDSHAKE_RATE, HANDSHAKE_BURST, total=None, most=MAX_SENDERS)

    def set_endpoints(self, tunnels: Mapping[bytes, PeerStats], relayed: Collection[bytes], now: float) -> None:
        """Update the endpoints of all peers of the interface. The endpoint of a `relayed` peer is that of another
        relay. If such a peer was a neighbour until now, it may still send its packets here for a moment.

        A `relayed` peer at any other endpoint has roamed, and so is a neighbour. For example, it still uses a direct
        path that this node has ended while the peer was asleep."""
        known = {key: tunnel.endpoint for key, tunnel in tunnels.items() if tunnel.endpoint is not None}
        possible_relays = {endpoint for key, endpoint in known.items() if key not in relayed}
        relayed = {key for key in relayed if key not in known or known[key] in possible_relays}
        self._update_former_neighbours(tunnels, relayed, now)

        before = self._current_endpoints
        self._current_endpoints = {key: endpoint for key, endpoint in known.items() if key not in relayed}
        self._note_moves(before, now)

        former_endpoints = {key: to for key, (to, _) in self._former_neighbours.items()}
        self._endpoints = former_endpoints | self._current_endpoints
        # A client that has just become a neighbour still has the endpoint of its former relay, whose sessions go on.
        unmoved = {at: key for at, key in self._neighbours.items() if self._current_endpoints.get(key) == at}
        self._neighbours = {endpoint: key for key, endpoint in self._endpoints.items()} | unmoved
        self._update_next_hops(tunnels, relayed)

    def _note_moves(self, before: Mapping[bytes, Endpoint], now: float) -> None:
        after = self._current_endpoints
        moved = {key: now for key, endpoint in before.items() if after.get(key, endpoint) != endpoint}
        self._reconnected_at = {key: at for key, at in self._reconnected_at.items() if key in after} | moved

    def _update_former_neighbours(self, peers: Collection[bytes], relayed: Collection[bytes], now: float) -> None:
        former = self._former_neighbours.items()
        self._former_neighbours = {key: (to, until) for key, (to, until) in former if key in relayed and now < until}
        for key, endpoint in self._current_endpoints.items():
            if key in relayed and key in peers:
                self._former_neighbours[key] = endpoint, now + FORMER_RELAY_GRACE

    def _update_next_hops(self, tunnels: Mapping[bytes, PeerStats], relayed: Collection[bytes]) -> None:
        self._next_hops = {key: self._neighbours[at] for key, at in self._current_endpoints.items()}
        for key in relayed:
            endpoint = tunnels[key].endpoint if key in tunnels else None
            if endpoint is not None and endpoint in self._neighbours:
                self._next_hops[key] = self._neighbours[endpoint]

        new = {key: mac_key(key) for key in self._next_hops if key not in self._mac1_keys}
        self._mac1_keys = new | {key: mac for key, mac in self._mac1_keys.items() if key in self._next_hops}

    def knows(self, source: Endpoint) -> bool:
        return source in self._neighbours

    def is_for_this_host(self, handshake: bytes) -> bool:
        return is_addressed_to(handshake, self._own_mac1_key)

    def route(self, packet: bytes, source: Endpoint, now: float) -> Endpoint | None:
        """Track a packet, and return where to forward it. None if it is for this host, or not between members."""
        sender = self._neighbours.get(source)
        kind = packet[:4]
        if sender is None:
            if kind == DATA or not self.is_for_this_host(packet):
                self.held.append(HeldPacket(source, packet, now))
            return None
        if kind == DATA and len(packet) >= MIN_DATA_BYTES:
            return self._route_data(packet, sender, now)
        if kind == INITIATION and len(packet) == INITIATION_BYTES:
            return self._route_initiation(packet, sender, now)
        if kind == RESPONSE and len(packet) == RESPONSE_BYTES:
            return self._route_response(packet, sender, now)
        if kind == COOKIE and len(packet) == COOKIE_BYTES:
            # A host under load sends a cookie reply to either packet of a handshake.
            pending = self._initiations.get((sender, packet[4:8]))
            return self._endpoints.get(pending.from_neighbour) if pending else self._route_data(packet, sender, now)
        return None

    def _route_data(self, packet: bytes, sender: bytes, now: float) -> Endpoint | None:
        session = self._sessions.get((sender, packet[4:8]))
        if session is None:
            return None
        session.packets += 1
        if session.packets == OFFLOAD_PACKETS and now < session.offload_at:
            self._offload_now(session.ends, now)
        if len(packet) >= MIN_TRANSFER_PACKET_BYTES:
            self._track_transfer(sender, session.to, len(packet), now)
        return self._endpoints.get(session.to)

    def _offload_now(self, ends: frozenset[bytes], now: float) -> None:
        if self._fallbacks.is_active(ends, now):
            return
        self._fallbacks.note_offload(ends, now)
        self.flow_changes += 1
        for session in self._sessions.values():
            if session.ends == ends:
                session.offload_at = min(session.offload_at, now)

    def _track_transfer(self, sender: bytes, to: bytes, size: int, now: float) -> None:
        transfer = self._bulk_transfers.get(sender)
        run = self._large_packet_runs.get(sender)
        if transfer is not None and transfer.to == to and transfer.packet_bytes == size:
            transfer.last_at = now
            return
        if run is None or run.to != to or run.packet_bytes != size:
            run = _PacketRun(to, size)
            self._large_packet_runs[sender] = run
        run.count += 1
        run.last_at = now
        if run.count < TRANSFER_PACKETS:
            return
        if transfer is None or now >= transfer.last_at + TRANSFER_PAUSE_SECONDS:
            self._bulk_transfers[sender] = self._large_packet_runs.pop(sender)
            self.flow_changes += 1

    def _route_initiation(self, packet: bytes, sender: bytes, now: float) -> Endpoint | None:
        if self.is_for_this_host(packet):
            self._reconnected_at[sender] = now
            return None
        if not self._rate_limits.take(sender, now):
            return None
        member = self._find_receiver(packet)
        if member is None or self._next_hops[member] == sender:
            self.held.append(HeldPacket(self._endpoints[sender], packet, now))
            return None
        self._mark_recent(sender)
        if now >= self._last_sweep_at + EXPIRE_EVERY:
            self.expire(now)

        neighbour = self._next_hops[member]
        key = neighbour, packet[4:8]
        # A packet that comes again is in a loop of relays that disagree about the path. A copied index would end
        # the session or the initiation that has it.
        is_repeated = key in self._initiations or key in self._sessions
        if is_repeated or self._crosses(member, sender, now):
            return None
        to = self._endpoints[neighbour]
        self._initiations[key] = _Initiation(sender, member, now, now + CROSSING_WINDOW, packet, sent_to=to)
        return to

    def take_misdirected(self) -> list[HeldPacket]:
        """After `set_endpoints`: the unanswered initiations whose receivers have moved. `route` takes them again."""
        found = []
        for key, initiation in list(self._initiations.items()):
            hop = self._next_hops.get(initiation.responder)
            source = self._endpoints.get(initiation.from_neighbour)
            if hop is None or source is None or self._endpoints[hop] == initiation.sent_to:
                continue

            initiation.sent_to = self._endpoints[hop]
            former_hop, _ = key
            if hop == former_hop:  # Otherwise the response may still come from the former next hop.
                del self._initiations[key]
            found.append(HeldPacket(source, initiation.packet, initiation.at))
        return found

    def _find_receiver(self, packet: bytes) -> bytes | None:
        """The member to which an initiation or a response is addressed. This takes one hash for each member that is
        tried, so recent ones come first: retries, renewals and popular hosts then cost few hashes."""
        signed = packet[:-32]
        mac = packet[-32:-16]
        for member, key in reversed(self._mac1_keys.items()):
            if mac1(signed, key) == mac:
                self._mark_recent(member)
                return member
        return None

    def _mark_recent(self, member: bytes) -> None:
        if member in self._mac1_keys:
            self._mac1_keys[member] = self._mac1_keys.pop(member)

    def _crosses(self, member: bytes, sender: bytes, now: float) -> bool:
        """Whether `member` has just sent an initiation to the sender itself."""
        return any(
            initiation.responder == sender
            and initiation.from_neighbour == self._next_hops[member]
            and now < initiation.blocks_until
            for initiation in self._initiations.values()
        )

    def _route_response(self, packet: bytes, sender: bytes, now: float) -> Endpoint | None:
        # A response has the responder's new index, followed by the index from the initiation.
        index = packet[4:8]
        key = (sender, packet[8:12])
        initiation = self._initiations.get(key)
        if initiation is None and self.is_for_this_host(packet):
            self._reconnected_at[sender] = now
        if initiation is None or (initiation.from_neighbour, index) in self._sessions:
            return None
        del self._initiations[key]

        for earlier in self._initiations.values():
            if (earlier.responder, earlier.from_neighbour) == (initiation.responder, initiation.from_neighbour):
                earlier.blocks_until = now
        # The neighbour may be another relay. Only the response shows which member has started the handshake.
        ends = frozenset({initiation.responder, self._find_receiver(packet) or initiation.from_neighbour})
        replaced = [each for each in self._sessions.values() if each.ends == ends]
        self._judge_replacement(ends, replaced, now)

        is_renewal = any(each.offload_at <= now for each in replaced)
        until = now + RELAYED_SESSION_LIFETIME
        offload_at = now + RENEWAL_OFFLOAD_AFTER if is_renewal else inf
        self._sessions[key] = _Session(initiation.from_neighbour, ends, until, offload_at, began_at=now)
        self._sessions[initiation.from_neighbour, index] = _Session(sender, ends, until, offload_at, began_at=now)
        self._fallbacks.note_sessions_end(ends, until)
        return self._endpoints.get(initiation.from_neighbour)

    def _judge_replacement(self, ends: frozenset[bytes], replaced: Collection[_Session], now: float) -> None:
        """A pair has a new session. Take its sessions back from the kernel if one has failed soon after its offload."""
        offloaded = [each for each in replaced if SILENCE_NOTICED_AFTER <= now - each.offload_at < EARLY_HANDSHAKE]
        if offloaded:
            is_failure = any(self._is_unexplained(each, since=each.offload_at) for each in offloaded)
            self._fallbacks.begin(ends, now, is_failure=is_failure)
            self.flow_changes += 1
            for session in replaced:
                session.offload_at = inf
                session.began_at = -inf
            return
        for session in replaced:
            is_early = SILENCE_NOTICED_AFTER <= now - session.began_at < FIRST_FALLBACK
            if is_early and session.offload_at == inf and self._is_unexplained(session, since=session.began_at):
                self._fallbacks.note_daemon_failed(ends, now)

    def _is_unexplained(self, session: _Session, since: float) -> bool:
        """Whether lost packets are the only known reason for replacing a session."""
        # The initiator refuses a response if the two ends have different preshared keys, and then sends no packet.
        was_completed = session.packets > 0
        has_reconnected = any(self._reconnected_at.get(end, -inf) > since for end in session.ends)
        return was_completed and not has_reconnected

    def failing_in_kernel(self, now: float) -> dict[frozenset[bytes], float]:
        """The pairs whose offloaded sessions keep failing, and until when that holds without further packets."""
        return self._fallbacks.reported(self._current_endpoints, now)

    def resume(self, flows: Iterable[Flow], now: float) -> None:
        """Adopt the sessions that the previous daemon has offloaded to the kernel."""
        until = now + RELAYED_SESSION_LIFETIME
        for flow in flows:
            sender = self._neighbours.get(flow.source)
            to = self._neighbours.get(flow.to)
            if sender is not None and to is not None:
                index = flow.session.to_bytes(4, "little")
                self._sessions[sender, index] = _Session(to, frozenset({sender, to}), until, offload_at=-inf)

    def expire(self, now: float) -> None:
        self._last_sweep_at = now
        self._fallbacks.expire(now)
        self._sessions = {key: session for key, session in self._sessions.items() if now < session.until}
        senders = {sender for sender, _ in self._sessions}
        self._large_packet_runs = {sender: run for sender, run in self._large_packet_runs.items() if sender in senders}
        self._bulk_transfers = {sender: each for sender, each in self._bulk_transfers.items() if sender in senders}
        self._initiations = {key: each for key, each in self._initiations.items() if now < each.at + RESPONSE_TIMEOUT}

    def end(self, one: bytes, other: bytes, at: float) -> None:
        """Let the present sessions between two members expire at this time."""
        ends = frozenset({one, other})
        self._fallbacks.note_sessions_end(ends, at)
        for session in self._sessions.values():
            if session.ends == ends:
                session.until = min(session.until, at)

    def receiver_indexes(self) -> frozenset[int]:
        return frozenset(int.from_bytes(index, "little") for _, index in self._sessions)

    def next_offload(self, now: float) -> float:
        """When `flows` next gains a session by its age."""
        return min((each.offload_at for each in self._sessions.values() if each.offload_at > now), default=inf)

    def flows(self, now: float = inf) -> list[Flow]:
        """The sessions to offload by `now` (by default all), between neighbours whose endpoints are known."""
        flows = []
        for (sender, index), session in self._sessions.items():
            source = self._endpoints.get(sender)
            to = self._endpoints.get(session.to)
            transfer = self._bulk_transfers.get(sender)
            size = transfer.packet_bytes if transfer is not None and transfer.to == session.to else 0
            if source is not None and to is not None and session.offload_at <= now:
                flows.append(Flow(source, int.from_bytes(index, "little"), to, size))
        return flows
