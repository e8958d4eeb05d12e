"""Sends and receives heartbeats as authenticated UDP datagrams. A `curve` is a node's public key in ZeroMQ."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from actors.gossip.edges.base_transport import BaseTransport
from actors.gossip.edges.dial_back import Resolve
from actors.gossip.edges.heartbeat_format import mesh_hash
from actors.gossip.edges.udp_heartbeats import Destination, HeartbeatChannel
from smeg import messages as m
from smeg.documents.endpoints import is_host_name
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.paths.address_book import AddressBook, ConnectionTarget
from smeg.util.rate_limits import TokenBucket
from smeg.wire.payloads import PayloadKind, unpack

HEARTBEAT = m.Channel.HEARTBEAT
_BEAT = PayloadKind.BEAT.value
_PING = PayloadKind.PING.value
_NEGOTIATION = (PayloadKind.UDP_HEARTBEAT_OFFER, PayloadKind.UDP_HEARTBEAT_ACK, PayloadKind.UDP_HEARTBEAT_SHORT)
MAX_READS_PER_SECOND = 20
"""Above this rate, datagrams are read in batches, because a wake-up costs several times as much as a heartbeat."""
PAUSE_SECONDS = 0.1
"""The time between two batches. It causes no false suspicion: the socket is drained before a member is pinged."""


class UdpHeartbeats:
    """Moves a member's heartbeats from TCP to UDP once both ends have agreed, and limits the wake-ups for reading."""

    def __init__(
        self,
        address_book: AddressBook,
        datagrams: HeartbeatChannel | None = None,
        on_socket_error: Callable[[OSError], None] | None = None,
    ) -> None:
        self._address_book = address_book
        self._datagrams = datagrams or HeartbeatChannel(on_socket_error=on_socket_error)
        self.descriptor = self._datagrams.descriptor
        self.counts = self._datagrams.counts
        self._read_limit = TokenBucket(MAX_READS_PER_SECOND, MAX_READS_PER_SECOND)
        self.paused_until: float | None = None
        """Set while reads are batched: the monotonic time at which the actor has to call `read`."""
        self.reads_after_sending = False
        """Whether the actor ignores `descriptor`, and calls `read` whenever it has sent a heartbeat."""
        self._read_at = 0.0

    def close(self) -> None:
        self._datagrams.close()

    def intercept(self, message: m.Received, transport: BaseTransport, address: str, now: float) -> bool:
        """Negotiate UDP in response to a TCP message. Returns whether it was consumed. `address`: the bind address."""
        kind = message.payload[:1]
        if kind == _BEAT:
            for offer in self._datagrams.offer(message.curve, (address, transport.port), now):
                transport.send(message.curve, message.mesh, HEARTBEAT.value, offer)
        if kind in _NEGOTIATION:
            with suppress(RemoteError):
                self._datagrams.negotiate(message.curve, *unpack(message.payload))
            return True
        if kind == _PING:
            self._datagrams.pinged(message.curve, now)
        return False

    def read(self, transport: BaseTransport, now: float) -> list[m.HeartbeatsReceived]:
        """The heartbeats in all datagrams that have arrived. Empty during a pause."""
        if self.paused_until is not None and now < self.paused_until:
            return []
        return self.read_now(transport, now)

    def read_now(self, transport: BaseTransport, now: float) -> list[m.HeartbeatsReceived]:
        datagrams = self._datagrams.receive()
        meshes = {mesh_hash(mesh): mesh for mesh in self._address_book.meshes()} if datagrams else {}

        # Equal heartbeats become one message: the senders are grouped by mesh, payload and arrival time.
        senders: dict[tuple[str, bytes, float | None], list[NodeKey]] = {}
        for each in datagrams:
            transport.mark_used(each.curve, now)
            arrived_at = None
            if self.reads_after_sending:
                # The wall clock may have jumped, but the datagram cannot be older than the last reading.
                arrived_at = min(now, max(self._read_at, now - each.age))

            shared_mesh = None
            for hashed, beat in each.beats:
                if hashed not in meshes:
                    continue
                sender = self._address_book.holder(meshes[hashed], each.curve)
                if sender is not None:
                    shared_mesh = meshes[hashed]
                    senders.setdefault((shared_mesh, beat, arrived_at), []).append(sender)
            if each.ack is not None and shared_mesh is not None:
                transport.send(each.curve, shared_mesh, HEARTBEAT.value, each.ack)
        self._read_at = now

        # Once the rate limit is reached, every read is followed by a pause, until one finds no heartbeat.
        was_paused = self.paused_until is not None
        should_pause = bool(senders) and (was_paused or not self._read_limit.take(now))
        self.paused_until = now + PAUSE_SECONDS if should_pause else None
        if should_pause != was_paused:
            self._datagrams.set_polling_enabled(not should_pause)
        return [m.HeartbeatsReceived(mesh, beat, tuple(keys), at) for (mesh, beat, at), keys in senders.items()]

    def send(
        self, target: ConnectionTarget, message: m.Spread, transport: BaseTransport, resolve: Resolve, now: float
    ) -> bool:
        """If this is a heartbeat, try to send it as a datagram, which costs less than TCP. Returns whether it did."""
        if message.payload[:1] != _BEAT:
            return False
        destinations = partial(self._destinations, target, resolve, now)
        if not self._datagrams.send(target.curve, message.mesh, message.payload, destinations, now):
            return False
        transport.mark_used(target.curve, now)
        return True

    def _destinations(self, target: ConnectionTarget, resolve: Resolve, now: float) -> list[Destination]:
        """The target's endpoints, and a client's source address. A peer's is not used: its NAT mapping may expire."""
        is_client = not self._address_book.endpoints_of(target.curve)
        literal = (each for each in resolve(target.endpoints, now) if not is_host_name(each.host))  # See `proxied.py`.
        return_paths = self._datagrams.return_paths(target.curve) if is_client else ()
        return [*return_paths, *literal]

    def disconnected(self, curve: bytes) -> None:
        self._datagrams.forget(curve)
