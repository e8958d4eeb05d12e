"""Provides the gossip transport: one listening ZeroMQ socket and the outbound connections, shared by all meshes.

Every delivered message is well-formed, comes from a CURVE key (ZeroMQ's transport key) that a handshake has proven, and
is on a channel that this key may use, as a member or a non-member. The transport does not know which mesh a member
belongs to. It never reads a payload, never blocks, and is not thread-safe.

A hello is the dialler's first message. Its answer establishes the connection, and reports the dialler's address.
"""

import random
import time
from collections import Counter
from collections.abc import Callable, Collection, Container, Iterable, Iterator

import zmq

from actors.gossip.edges.access_policy import AccessPolicy
from actors.gossip.edges.base_transport import BACKLOG_SECONDS, BaseTransport, Batch, Inbound
from actors.gossip.edges.descriptors import receive_idle_time, remote_address, round_trip
from actors.gossip.edges.dialler import Dialler
from actors.gossip.edges.events import AddressReported, Event
from actors.gossip.edges.frames import DIAL_BACK, HELLO, HELLO_ANSWER, Frames, count_traffic, hello_answer, parse
from actors.gossip.edges.key_queries import seal_answer
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.link import Link, TcpConnector
from actors.gossip.edges.listener import Listener
from actors.gossip.edges.message_filter import MessageFilter
from actors.gossip.edges.sender import Sender
from actors.gossip.edges.server import Received, Server
from actors.gossip.edges.socket_poller import SocketPoller
from smeg.documents.keys import Secret, x25519_public
from smeg.errors import Problem, RemoteError
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.rate_limits import TokenBucket
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

_COMMAND_POLL_INTERVAL = 100
"""A busy libzmq socket delivers this many chunks before it notices input on a previously idle connection."""


class Transport(BaseTransport):
    """The transport on real sockets. `BaseTransport` documents the methods."""

    def __init__(
        self,
        curve: Secret,
        address: str,
        port: int,
        limits: Limits,
        rng: random.Random,
        connector: Callable[[Secret], TcpConnector] = TcpConnector,
    ) -> None:
        """Bind to `address` (an IP address or `*`), or raise `LocalError`. Only here, `curve` is this node's secret
        key. Port 0 picks a free one, which is stored in `self.port`."""
        self._limits = limits
        self._public_key = x25519_public(curve)
        self._counts: Counter[str] = Counter()
        events: list[Event] = []
        non_member_handshakes = TokenBucket(limits.non_member_handshakes_rate, limits.non_member_handshakes_burst)
        self._policy = AccessPolicy(non_member_handshakes, limits.max_inbound, limits.max_non_member_connections)
        self._now = 0.0
        """The time of the last `receive` or `act`."""
        self._backlog_since: float | None = None
        """Since when every `receive` has left messages unread."""

        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        try:
            self._listener = Listener(self._context, address, port, limits, events)
            self._connector = connector(curve)
        except BaseException:
            self._context.destroy(linger=0)
            raise

        dialler = Dialler(self._connector, limits, rng, events, self._connector.accepts_names)
        super().__init__(self._listener.port, dialler, events)
        self._server = Server(curve, self._listener, self._policy, self._dialler, limits, self._events)
        self._poller = SocketPoller((self._listener.monitor, self._listener.socket), (self._connector.descriptor,))
        self._filter = MessageFilter(self._policy, self._dialler, limits)
        self._sender = Sender(self._server, self._listener.connections, self._dialler, limits, self._counts)

    def descriptor(self) -> int:
        return self._poller.descriptor

    def pending(self) -> bool:
        return self._dialler.has_more or bool(self._listener.connections.handshakes) or self._poller.pending()

    def admit(self, members: Container[bytes]) -> None:
        self._policy.members = members
        self._listener.connections.set_members(members)

    def answer_key_queries(self, meshes: Callable[[], list[str]]) -> None:
        self._server.key_answer = lambda: seal_answer(self._public_key, meshes())

    def answer_code_queries(self, mesh: str, boxes: tuple[bytes, ...]) -> None:
        self._server.code_boxes[mesh] = boxes

    def addresses_lost(self, addresses: Collection[str], now: float) -> None:
        self._dialler.addresses_lost(addresses, now)
        self._listener.read_monitor(now)
        self._listener.connections.addresses_lost(addresses)
        self._poller.recheck(self._listener.monitor)

    def close_stalled(self, curves: Collection[bytes], now: float) -> None:
        if not curves:
            return
        self._dialler.redial_stalled(curves, now)
        self._listener.read_monitor(now)
        self._listener.connections.close_stalled(curves)
        self._poller.recheck(self._listener.monitor)

    def listen(self, address: str, port: int) -> None:
        self._listener.move(address, port)
        self.port = self._listener.port
        self._poller.recheck(self._listener.socket)

    def reaches(self, curve: bytes) -> bool:
        return self._sender.reaches(curve)

    def send_to_many(self, curves: Iterable[bytes], mesh: str, channel: bytes, payload: bytes) -> int:
        sent = self._sender.send_to_many(curves, mesh, channel, payload, self._now)
        self._poller.recheck(self._listener.socket)
        return sent

    def send_on_all_connections(self, curve: bytes, mesh: str, channel: bytes, payload: bytes) -> None:
        self._sender.send_over_each(curve, mesh, channel, payload, self._now)
        self._poller.recheck(self._listener.socket)

    def receive(self, now: float) -> Batch:
        self._now = now
        messages: list[Inbound] = []
        listener = self._listener
        server = self._server
        turns = self._limits.batch
        ready = self._poller.ready()

        if listener.monitor in ready:
            listener.read_monitor(now)
        if listener.socket in ready:
            messages += self._handle_inbound(server.read(now))
            listener.throttle.record_read(server.chunks_read, server.is_drained)
            if not server.is_drained:
                turns = server.chunks_read
            self._poller.recheck(listener.monitor)
        if listener.connections.handshakes:
            messages += self._handle_inbound(server.advance_handshakes(now))
            if listener.connections.handshakes:  # Some are still waiting.
                turns = min(turns, self._limits.handshakes_per_turn)
            self._poller.recheck(listener.socket, listener.monitor)
        if self._connector.descriptor in ready or self._dialler.has_more:
            messages += self._read_outbound(now)

        has_more = self.pending()
        if not has_more:
            self._backlog_since = None
        elif self._backlog_since is None or now < self._backlog_since:
            self._backlog_since = now
        return Batch(tuple(messages), self._take_events(), has_more, turns)

    def fair_queue_round(self) -> int:
        return len(self._listener.connections) + _COMMAND_POLL_INTERVAL

    def problems(self) -> list[Problem]:
        return self._listener.problems()

    def act(self, schedule: Schedule) -> tuple[Event, ...]:
        self._now = schedule.now
        self._listener.act(schedule, self._backlog_since)
        self._dialler.act(schedule)
        if schedule.acted:
            self._poller.recheck(self._listener.socket, self._listener.monitor)
        return self._take_events()

    def rtts(self) -> dict[bytes, RoundTrip]:
        rtts = (*self._listener.connections.rtts(), *self._dialler.rtts())
        return dict(sorted(rtts, key=lambda item: item[1].smoothed))

    def counters(self) -> dict[str, int]:
        counts = Counter(self._counts)
        counts.update(self._listener.counts)
        counts.update(self._server.counts)
        counts["connections-in"] = len(self._listener.connections)
        counts["connections-out"] = self._dialler.count_established()
        counts["connections-cut"] = self._listener.connections.cuts
        counts["dialled"] = len(self._dialler)
        return dict(sorted(counts.items()))

    def close(self) -> None:
        self._dialler.close()
        self._connector.close()
        self._poller.close()
        self._context.destroy(linger=0)

    def _handle_inbound(self, received: Iterable[Received]) -> Iterator[Inbound]:
        for connection, curve, parts in received:
            is_first = self._listener.connections.record_message(connection, curve, self._policy.members)
            if is_first:
                self._handle_new_sender(curve, round_trip(connection.descriptor), connection.address, self._now)
            try:
                frames = parse(parts)
                self._filter.check_from_inbound(curve, frames.channel, len(frames.payload), self._now)
            except RemoteError as error:
                self._counts[f"dropped-{error.problem.code}"] += 1
                continue
            if frames.channel == HELLO:
                self._server.send(connection, hello_answer(connection.address))
            else:
                yield self._to_inbound(curve, frames, connection.descriptor, connection.address)

    def _read_outbound(self, now: float) -> Iterator[Inbound]:
        for curve, descriptor, parts in self._dialler.read(now):
            try:
                message = self._handle_from_dialler(curve, descriptor, parse(parts), now)
                if message is not None:
                    yield message
            except RemoteError as error:
                self._counts[f"dropped-{error.problem.code}"] += 1

    def _handle_from_dialler(self, curve: bytes, descriptor: int, frames: Frames, now: float) -> Inbound | None:
        self._filter.check_from_outbound(curve, frames.channel, len(frames.payload), now)
        if frames.channel == HELLO_ANSWER:
            self._dialler.mark_established(curve, now)
            link = self._dialler.link(curve)
            reports_proxy_address = isinstance(link, Link) and link.is_proxied
            if frames.payload and not reports_proxy_address:
                self._events.append(AddressReported(curve, frames.payload))
            return None
        self._dialler.mark_used(curve, now)
        return self._to_inbound(curve, frames, descriptor)

    def _to_inbound(self, curve: bytes, frames: Frames, descriptor: int, address: str = "") -> Inbound:
        count_traffic(self._counts, "in", frames.channel, len(frames.payload))
        message = Inbound(curve, frames.mesh, frames.channel, frames.payload)
        if self._backlog_since is not None and self._now > self._backlog_since + BACKLOG_SECONDS:
            idle_time = receive_idle_time(descriptor)  # Counts back from the real present, not from `self._now`.
            arrived_at = self._backlog_since if idle_time is None else time.monotonic() - idle_time
            message = replace(message, arrived_at=min(self._now, arrived_at))
        if frames.channel == DIAL_BACK:
            message = replace(message, address=address or remote_address(descriptor), rtt=round_trip(descriptor))
        return message
