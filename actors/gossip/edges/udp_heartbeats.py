"""Moves heartbeats from the TCP connection to UDP, where they take a third of the bytes and need no acknowledgements.

1. A node that gets a member's heartbeats over TCP sends it an *offer*: a key id and a MAC key (`heartbeat_format.py`).
2. The member also sends its next heartbeats by UDP, to each candidate endpoint of the node.
3. The node acknowledges over TCP which datagram arrived. From then on, heartbeats go only to that endpoint.

If no datagram arrives, heartbeats stay on TCP. If datagrams stop arriving later, the node's failure detector pings the
member over TCP. The pongs keep the member alive, and repeated pings make it fall back to TCP (`heartbeat_loss.py`).

A client has no endpoint, so its peer uses the *return path*: the source address of the client's datagrams. Once
acknowledged, the destination is fixed, so replaying a datagram from another address cannot redirect heartbeats. Only a
few of the client's datagrams use the return path's port. Otherwise they would at once recreate a lost NAT mapping, and
hide from the client that its NAT has lost all state, including that of its tunnels and TCP connections.

One datagram serves all meshes that two nodes share. A *brief* datagram omits unchanged heartbeats. The receiver
announces support for brief datagrams along with its offer.
"""

import os
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable
from math import inf

from msgspec import Struct, field

from actors.gossip.edges import heartbeat_format
from actors.gossip.edges.frames import count_traffic
from actors.gossip.edges.heartbeat_format import (
    KEY_ID_BYTES,
    MAC_KEY_BYTES,
    MAX_HEARTBEATS_PER_DATAGRAM,
    key_id_of,
    mesh_hash,
)
from actors.gossip.edges.heartbeat_loss import LossDetector
from actors.gossip.edges.heartbeat_sockets import DatagramSockets, HeartbeatSockets, Origin
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy
from smeg.errors import RemoteError
from smeg.messages import Channel
from smeg.util.backoff import Backoff
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind, expect, pack

MAX_SENDERS = 4096
"""Members that may send datagrams to this node. Beyond this, those with the oldest offers fall back to TCP."""
MAX_ENDPOINTS = 4
"""Endpoints of a member that are tried."""
MAX_ATTEMPTS = 3 * MAX_ENDPOINTS
"""Datagrams that are sent without an acknowledgement before giving up."""
OFFER_FIRST_WAIT = 5.0
OFFER_MAX_WAIT = 600.0
"""Bounds, in seconds, of the exponential backoff between offers to a member whose datagrams do not arrive."""
RETURN_PATH_KEEPALIVE_EVERY = 20
"""Every nth datagram refreshes the NAT mapping of the return path, because many NATs count only outgoing packets as
activity. Both ends must agree on this number."""
FULL_REPEATS = 3
"""Times that a heartbeat is sent in full, to survive packet loss, before datagrams become brief. A ping from the member
restarts the count, because all copies may have been lost."""
PIGGYBACK_TIME = 0.6 * HEARTBEAT_INTERVAL
"""Seconds for which a heartbeat is not resent after it was piggybacked on that of another mesh."""

Destination = Endpoint | Origin
"""An endpoint of the member, or the return path to it."""


class Arrival(Struct, frozen=True):
    """A valid datagram."""

    curve: bytes
    beats: list[tuple[bytes, bytes]]
    """(mesh hash, heartbeat) pairs."""
    ack: bytes | None
    """The acknowledgement that the caller must send over TCP, if any."""
    age: float
    """Wall-clock seconds that the datagram spent in the receive buffer."""


class _Inbound(Struct):
    """The state for receiving datagrams from one member."""

    curve: bytes
    key: bytes
    next_offer_at: float
    backoff: Backoff
    highest_counter: int = 0
    body: bytes = b""
    """The body of the newest datagram, needed to verify a brief one."""
    return_path: Origin | None = None


class _LatestBeat(Struct, frozen=True):
    beat: bytes
    submitted_at: float


class _Outbound(Struct):
    """The state for sending datagrams to one member."""

    key_id: bytes
    key: bytes
    counter: int = 0
    tried: dict[int, Destination] = field(default_factory=dict)
    """The destination of each unacknowledged datagram, by counter."""
    destination: Destination | None = None
    """Set once the member has acknowledged a datagram."""
    beats: dict[bytes, _LatestBeat] = field(default_factory=dict)
    """By mesh hash."""
    sent_at: float = 0.0
    brief: bool = False
    """Whether the member supports brief datagrams."""
    last_beats: list[tuple[bytes, bytes]] = field(default_factory=list)
    repeats: int = 0
    """How many consecutive datagrams have carried `last_beats`."""
    lag: float = 0.0
    """The largest lag (this node's processing delay) that `last_beats` report, in seconds."""
    loss_detector: LossDetector = field(default_factory=LossDetector)

    def was_piggybacked(self, hashed_mesh: bytes, beat: bytes, now: float) -> bool:
        """Whether this heartbeat has just gone out in a datagram that serves several meshes."""
        previous = self.beats.get(hashed_mesh)
        if previous is None or previous.beat != beat or len(self.beats) == 1:
            return False
        was_sent = previous.submitted_at <= self.sent_at
        return was_sent and self.sent_at > now - PIGGYBACK_TIME


class HeartbeatChannel:
    """Exchanges UDP heartbeats. Not thread-safe. Times are monotonic seconds. `curve` is a member's ZeroMQ key."""

    def __init__(
        self,
        sockets: DatagramSockets | None = None,
        entropy: Entropy = os.urandom,
        on_socket_error: Callable[[OSError], None] | None = None,
    ) -> None:
        self._sockets = sockets or HeartbeatSockets(on_socket_error)
        self._entropy = entropy
        self._inbound: OrderedDict[bytes, _Inbound] = OrderedDict()
        """By key id, oldest offer first."""
        self._key_ids: dict[bytes, bytes] = {}
        """The key id last offered to each member."""
        self._outbound: dict[bytes, _Outbound] = {}
        self.counts: Counter[str] = Counter()

    @property
    def descriptor(self) -> int:
        return self._sockets.descriptor

    def set_polling_enabled(self, enabled: bool) -> None:
        self._sockets.set_polling_enabled(enabled)

    def close(self) -> None:
        self._sockets.close()

    def offer(self, curve: bytes, bind_to: tuple[str, int], now: float) -> list[bytes]:
        """Handle a heartbeat that came over TCP: if an offer is due, issue a new key and return the messages to send.
        `bind_to` is this daemon's gossip address and port."""
        old_key_id = self._key_ids.get(curve, b"")
        previous = self._inbound.get(old_key_id)
        if previous is not None and now < previous.next_offer_at:
            return []
        # Bind only now: a WireGuard interface may want this UDP port, and by now the interfaces have their ports.
        if not self._sockets.listen(bind_to):
            return []

        backoff = Backoff(first=OFFER_FIRST_WAIT, longest=OFFER_MAX_WAIT, reset_after=inf)
        if previous is not None:
            del self._inbound[old_key_id]
            if not previous.highest_counter:  # No datagram has arrived since the last offer.
                backoff = previous.backoff

        key_id = self._entropy(KEY_ID_BYTES)
        inbound = _Inbound(curve, self._entropy(MAC_KEY_BYTES), now + backoff.failed(now), backoff)
        self._inbound[key_id] = inbound
        self._key_ids[curve] = key_id
        if len(self._inbound) > MAX_SENDERS:
            _, oldest = self._inbound.popitem(last=False)
            del self._key_ids[oldest.curve]

        offer = pack(PayloadKind.UDP_HEARTBEAT_OFFER, [key_id, inbound.key])
        supports_brief = pack(PayloadKind.UDP_HEARTBEAT_SHORT, [])
        return [offer, supports_brief]

    def receive(self) -> list[Arrival]:
        """Drain the sockets, and return only each member's newest valid datagram, so that a backlog costs little."""
        arrivals: dict[bytes, Arrival] = {}
        for datagram, origin, age in reversed(list(self._sockets.read())):
            key_id = key_id_of(datagram)
            if key_id in arrivals:
                continue
            inbound = self._inbound.get(key_id)
            if inbound is None:
                self.counts["dropped-datagram"] += 1
                continue
            try:
                counter, body, beats = heartbeat_format.unseal(datagram, inbound.key, inbound.body)
            except RemoteError:
                self.counts["dropped-datagram"] += 1
                continue
            if counter <= inbound.highest_counter:
                continue

            inbound.highest_counter = counter
            inbound.body = body
            if origin is not None and _refreshes_return_path(counter):
                inbound.return_path = origin.without_interface()
            count_traffic(self.counts, "in", Channel.HEARTBEAT.value, len(datagram))

            ack = None
            is_probe = counter <= MAX_ATTEMPTS
            if is_probe:
                ack = pack(PayloadKind.UDP_HEARTBEAT_ACK, [counter.to_bytes(4, "big")])
            arrivals[key_id] = Arrival(inbound.curve, beats, ack, age)
        return list(reversed(arrivals.values()))

    def return_paths(self, curve: bytes) -> list[Destination]:
        """The return path to a member: a list of one, or empty if none is known."""
        inbound = self._inbound.get(self._key_ids.get(curve, b""))
        if inbound is None or inbound.return_path is None:
            return []
        return [inbound.return_path]

    def negotiate(self, curve: bytes, kind: PayloadKind, items: list[bytes]) -> None:
        """Handle a member's offer, acknowledgement or announcement of brief datagrams. Raises `RemoteError`."""
        if kind is PayloadKind.UDP_HEARTBEAT_OFFER:
            key_id, key = expect(items, KEY_ID_BYTES, MAC_KEY_BYTES)
            self._outbound[curve] = _Outbound(key_id, key)
            return
        outbound = self._outbound.get(curve)
        if kind is PayloadKind.UDP_HEARTBEAT_SHORT:  # Announces support for brief datagrams.
            if outbound is not None:
                outbound.brief = True
            return

        (counter,) = expect(items, 4)
        if outbound is None or outbound.destination is not None:
            return
        acknowledged = outbound.tried.get(int.from_bytes(counter, "big"))
        if acknowledged:
            outbound.destination = acknowledged
            # Skip the counters that are reserved for probing, whose datagrams the member would acknowledge.
            outbound.counter = MAX_ATTEMPTS
            outbound.repeats = 0

    def send(
        self, curve: bytes, mesh: str, beat: bytes, candidates: Callable[[], Iterable[Destination]], now: float
    ) -> bool:
        """Send a heartbeat by UDP if the member has made an offer. Returns False if the caller must send it over TCP.
        `candidates` lists the destinations to probe while none is acknowledged."""
        outbound = self._outbound.get(curve)
        if outbound is None:
            return False

        hashed_mesh = mesh_hash(mesh)
        if outbound.destination is None:
            if outbound.counter < MAX_ATTEMPTS:
                batch_size = min(MAX_ENDPOINTS, MAX_ATTEMPTS - outbound.counter)
                self._probe(outbound, list(candidates())[:batch_size], [(hashed_mesh, beat)])
            return False

        was_piggybacked = outbound.was_piggybacked(hashed_mesh, beat, now)
        outbound.beats[hashed_mesh] = _LatestBeat(beat, now)
        if not was_piggybacked:
            self._send_latest(outbound, outbound.destination, now)
        return True

    def _probe(self, outbound: _Outbound, destinations: list[Destination], beats: list[tuple[bytes, bytes]]) -> None:
        for destination in destinations:
            self._send(outbound, destination, beats)
            outbound.tried[outbound.counter] = destination

    def _send_latest(self, outbound: _Outbound, destination: Destination, now: float) -> None:
        stale_at = now - 2 * HEARTBEAT_INTERVAL
        outbound.beats = {each: latest for each, latest in outbound.beats.items() if latest.submitted_at > stale_at}
        beats = [(each, latest.beat) for each, latest in outbound.beats.items()]
        self._send(outbound, destination, beats[-MAX_HEARTBEATS_PER_DATAGRAM:])
        outbound.sent_at = now
        outbound.loss_detector.record_sent(outbound.lag, now)

    def pinged(self, curve: bytes, now: float) -> None:
        """Record a ping from a member, and fall back to TCP if its pings show that the datagrams are lost."""
        outbound = self._outbound.get(curve)
        if outbound is None:
            return
        outbound.repeats = 0
        if outbound.loss_detector.record_ping(now):
            self.forget(curve)

    def forget(self, curve: bytes) -> None:
        """Fall back to TCP, such as after a disconnect: the member may have restarted and forgotten its offer."""
        self._outbound.pop(curve, None)

    def _send(self, outbound: _Outbound, destination: Destination, beats: list[tuple[bytes, bytes]]) -> None:
        outbound.counter += 1
        if beats != outbound.last_beats:
            outbound.last_beats = beats
            outbound.repeats = 0
            outbound.lag = max(HeartbeatMessage.unpack(beat).lag for _, beat in beats)
        outbound.repeats += 1

        brief = outbound.brief and outbound.destination is not None and outbound.repeats > FULL_REPEATS
        datagram = heartbeat_format.seal(outbound.key_id, outbound.key, outbound.counter, beats, brief)
        if isinstance(destination, Origin):
            self._sockets.send_back(datagram, destination)
        elif _refreshes_return_path(outbound.counter):
            self._sockets.send_from_return_socket(datagram, destination)
        else:
            self._sockets.send(datagram, destination)
        count_traffic(self.counts, "out", Channel.HEARTBEAT.value, len(datagram))


def _refreshes_return_path(counter: int) -> bool:
    return counter <= MAX_ATTEMPTS or counter % RETURN_PATH_KEEPALIVE_EVERY == 0
