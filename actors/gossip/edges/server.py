"""Speaks the server's side of `curve.py` on the connections that `listener.py` has accepted.

The listener's socket delivers chunks of at most 8 KiB, from all connections in turn. libzmq keeps a few for each
connection, and then stops reading, so a slow reader slows the sender. Chunks of a handshake wait in a queue of their
own, because they need public-key operations and may be anybody's.
"""

from collections import Counter
from collections.abc import Callable, Container, Iterator, Sequence

import zmq

from actors.gossip.edges.access_policy import AccessPolicy
from actors.gossip.edges.connections import Connection
from actors.gossip.edges.curve import MAX_HANDSHAKE_FRAME, MAX_PARTS, CurveServer
from actors.gossip.edges.descriptors import source_of
from actors.gossip.edges.events import Event, ProtocolViolated
from actors.gossip.edges.key_queries import QUERY
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.listener import Listener
from actors.gossip.edges.zmtp import ProtocolError
from smeg.documents.keys import Secret, x25519_public
from smeg.edges.system.zmq_monitor import NO_WAIT
from smeg.wire.code_queries import CODE_QUERY, GREETING_BYTES, encode_boxes

_MORE_FOLLOWS = NO_WAIT | int(zmq.SNDMORE)
_MAX_WAITING_BYTES = 2 * MAX_HANDSHAKE_FRAME
"""More than all of a client's handshake."""

Received = tuple[Connection, bytes, list[bytes]]
"""A message's connection, the authenticated key of its sender, and its parts."""


class Server:
    """`curve` is this node's secret CURVE key, and `dialled` holds the keys that this node is dialling."""

    def __init__(
        self,
        curve: Secret,
        listener: Listener,
        policy: AccessPolicy,
        dialled: Container[bytes],
        limits: Limits,
        events: list[Event],
    ) -> None:
        self._curve = curve
        self._public_key = x25519_public(curve)
        self._listener = listener
        self._socket = listener.socket
        self._connections = listener.connections
        self._policy = policy
        self._dialled = dialled
        self._limits = limits
        self._events = events
        self._now = 0.0
        self.counts: Counter[str] = Counter()
        self.key_answer: Callable[[], bytes] = lambda: b""
        """Builds the answer to a key query. The owner sets it once it knows its meshes."""
        self.code_boxes: dict[str, tuple[bytes, ...]] = {}  # By mesh.
        self.chunks_read = 0
        self.is_drained = True
        """These two describe the last `read`."""

    def read(self, now: float) -> Iterator[Received]:
        """Read chunks until the socket is empty, or they have cost as much as `Limits.batch` messages."""
        self._now = now
        self.chunks_read = 0
        self.is_drained = False
        budget = self._limits.batch
        while budget > 0:
            try:
                routing_id = self._socket.recv(NO_WAIT)
            except zmq.Again:
                self.is_drained = True
                self._connections.forget_all_ended()
                return
            chunk = self._socket.recv(NO_WAIT, copy=False)
            self.chunks_read += 1
            budget -= 1
            if (connection := self._connections.with_routing_id(routing_id)) is None:
                if not chunk.bytes:  # The notice of a new connection. Other chunks are from one that was cut.
                    self._greet(routing_id, chunk)
            elif not chunk.bytes:  # The notice of a close. A full queue can lose it, so the monitor is what counts.
                self._connections.forget_ended(routing_id)
            elif (session := connection.session) is not None and session.is_ready:
                frames_before = session.frames_read
                yield from self._feed(connection, session, chunk.bytes)
                budget -= max(0, session.frames_read - frames_before - 1) // MAX_PARTS
            else:
                self._queue_handshake(connection, chunk.bytes)

    def advance_handshakes(self, now: float) -> Iterator[Received]:
        """Handle the input of up to `Limits.handshakes_per_turn` waiting connections."""
        self._now = now
        for _ in range(self._limits.handshakes_per_turn):
            if not self._connections.handshakes:
                return
            connection = self._connections.handshakes.take()
            data, connection.waiting, session = connection.waiting, b"", connection.session
            assert session is not None
            connection.opening += data[: GREETING_BYTES - len(connection.opening)]
            if connection.opening == QUERY:
                self._write(connection, self.key_answer)
                continue
            if connection.opening == CODE_QUERY:
                self._write(connection, lambda: encode_boxes(self.code_boxes.values()))
                continue
            stage = session.stage
            yield from self._feed(connection, session, data)
            if session.stage is not stage:  # The time in the queue does not count against the client.
                connection.started_at = now

    def send(self, connection: Connection, parts: Sequence[bytes]) -> bool:
        """Queue a message. Returns False if the queue is full, or the connection has just closed."""
        session = connection.session
        assert session is not None
        return self._write(connection, lambda: session.seal(parts))

    def _write(self, connection: Connection, make_bytes: Callable[[], bytes]) -> bool:
        """`make_bytes` is called only if there is room, because a nonce must not be lost."""
        try:
            self._socket.send(connection.routing_id, _MORE_FOLLOWS)
        except zmq.ZMQError:
            return False
        self._socket.send(make_bytes(), NO_WAIT)
        return True

    def _greet(self, routing_id: bytes, notice: zmq.Frame) -> None:
        try:
            descriptor, address = int(notice.get(zmq.SRCFD)), str(notice.get("Peer-Address"))
        except zmq.ZMQError:  # It was reset before libzmq had its address.
            return
        self._listener.read_monitor(self._now)
        self._listener.throttle.record_notice(source_of(address), self._now)
        session = CurveServer(self._curve, self._public_key, self._admits)
        if (connection := self._connections.attach(descriptor, address, routing_id, session)) is not None:
            self._write(connection, session.take_output)

    def _queue_handshake(self, connection: Connection, data: bytes) -> None:
        connection.waiting += data
        if len(connection.waiting) > _MAX_WAITING_BYTES:
            self.counts["handshake-failed"] += 1
            self._cut(connection)
        else:
            self._connections.handshakes.add(connection.source, connection)

    def _admits(self, curve: bytes) -> bool:
        is_admitted = self._policy.admits(curve, self._connections.active, self._connections.member_count, self._now)
        self.counts["handshakes-allow" if is_admitted else "handshakes-later"] += 1
        return is_admitted

    def _feed(self, connection: Connection, session: CurveServer, data: bytes) -> Iterator[Received]:
        messages: list[list[bytes]] = []
        frames_before = session.frames_read
        fault = None
        try:
            session.feed(data, messages)
        except ProtocolError as error:
            fault = error
        for parts in messages:
            yield connection, session.client, parts
        if fault is not None:
            self.counts["handshake-failed"] += not session.is_ready
            if fault.is_authenticated:
                self._events.append(ProtocolViolated(session.client, str(fault)))
            self._cut(connection)
            return
        if session.has_output:
            self._write(connection, session.take_output)
        if session.client not in self._policy.members and session.client not in self._dialled:
            frames = session.frames_read - frames_before
            connection.non_member_cost += len(data) + frames * self._limits.non_member_frame_bytes
            if connection.non_member_cost > self._limits.max_non_member_bytes:
                self._cut(connection)

    def _cut(self, connection: Connection) -> None:
        self._listener.read_monitor(self._now)  # If the connection has closed, its descriptor may be another's.
        self._connections.cut(connection)
