"""Watches inbound TCP connections through TCP_INFO, measures their RTTs, and cuts (shuts down) abusive ones.

- Endless messages: libzmq limits frame size and queue length, but not the frames per message, so one message could
  exhaust memory unseen. A connection is cut if TCP_INFO counts far more bytes than libzmq has delivered.
- Non-members: a connection that does not authenticate as a member is cut after a timeout.
- Floods: at the connection limit, the oldest *silent* connection (one without a message yet) of the *source* (IPv4
  address or IPv6 /64) with the most is cut. So a flooder loses its own connections, and a new node has time to send.

`curve` is a public CURVE key (ZeroMQ's). A *key query* asks for this node's, and `Connections.sweep` answers it.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Collection, Container, Iterator
from itertools import islice

from msgspec import Struct

from smeg.edges.gossip import descriptors
from smeg.edges.gossip.frames import MAX_PAYLOAD_BYTES
from smeg.edges.gossip.key_queries import GREETING_BYTES, QUERY
from smeg.edges.gossip.limits import Limits
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.schedule import Schedule

SECONDS_BETWEEN_NON_MEMBER_SWEEPS = 0.25
SECONDS_BETWEEN_BATCH_SWEEPS = 2.0
SWEEP_BATCH_SIZE = 512
MAX_RTTS_PER_CALL = 128
TIMER_SLACK = 0.6
"""Seconds by which periodic work may be deferred, so that it shares the Gossip actor's wake-up for a heartbeat."""
FLOOD_THRESHOLD = 8
"""More silent connections than this from one source count as a flood. Hosts behind a NAT may open a few at once."""
_PING_BYTES_RATE = 64.0
"""Bytes per second tolerated for the ZMTP pings and pongs of older versions, which libzmq never delivers."""


class _Connection(Struct):
    started_at: float
    """When it was accepted, or when its key stopped being a member. Timeouts and `_PING_BYTES_RATE` count from here."""
    address: str
    delivered: int = 0
    curve: bytes = b""
    """The authenticated CURVE key. Like `routing_id`, it is empty until the first message."""
    routing_id: bytes = b""

    def awaits_key_answer(self, info: descriptors.TcpInfo) -> bool:
        # libzmq reports a connection before its I/O thread has sent the ZMTP greeting, which the answer must follow.
        return info.received == len(QUERY) and not self.delivered and info.sent >= GREETING_BYTES


class ClosedConnection(Struct, frozen=True):
    """An authenticated connection that has closed, other than by `cut`."""

    curve: bytes
    routing_id: bytes


class SilentConnections:
    """The descriptors of the connections on which nothing has arrived yet, by source."""

    def __init__(self, max_per_source: int) -> None:
        self._max_per_source = max_per_source
        self._sources: dict[int, str] = {}
        self._by_source: dict[str, dict[int, None]] = {}
        """The connections of each source, the oldest first."""

    def __len__(self) -> int:
        return len(self._sources)

    def add(self, descriptor: int, source: str) -> None:
        self._sources[descriptor] = source
        self._by_source.setdefault(source, {})[descriptor] = None

    def discard(self, descriptor: int) -> None:
        source = self._sources.pop(descriptor, None)
        if source is not None:
            del self._by_source[source][descriptor]
            if not self._by_source[source]:
                del self._by_source[source]

    def count(self, source: str) -> int:
        return len(self._by_source.get(source, ()))

    def oldest_over_limit(self, source: str) -> int | None:
        connections = self._by_source.get(source, {})
        return next(iter(connections)) if len(connections) > self._max_per_source else None

    def oldest_of_busiest(self) -> tuple[int, str]:
        """The oldest connection of the source with the most, and that source. There must be a connection."""
        source = max(self._by_source, key=lambda each: len(self._by_source[each]))
        return next(iter(self._by_source[source])), source


class Connections:
    """The inbound connections, by file descriptor, as in libzmq's monitor events and message metadata.

    libzmq may reuse a descriptor before the old connection's close event or last messages are read. So a message is
    attributed to a connection only if their addresses match. The wrong connection can still be cut, or be attributed to
    another key at that address until its next message. Both do little harm: shutdown(2) affects only sockets, the
    remote node reconnects, and no message is authorised by the key recorded here.
    """

    def __init__(self, limits: Limits) -> None:
        self._open: dict[int, _Connection] = {}
        self._by_key: dict[bytes, list[int]] = {}
        """The open connections of each key, the oldest first."""
        self._to_measure: OrderedDict[int, None] = OrderedDict()
        """The authenticated connections, in the order in which `rtts` reads them."""
        self._to_sweep: list[int] = []
        """The rest of the current round-robin pass."""
        self._non_members: set[int] = set()
        """The open connections that have not authenticated as a member."""
        self._silent = SilentConnections(limits.max_silent_per_address)
        self._max_undelivered = limits.max_undelivered + limits.receive_queue * MAX_PAYLOAD_BYTES
        self._limits = limits
        self._non_members_swept_at = self._batch_swept_at = -math.inf
        self.key_answer: Callable[[], bytes] = lambda: b""
        """Builds the answer to a key query. The owner sets it once it knows its meshes."""
        self.cuts = 0
        self.flooded_by = ""
        """The source that last lost a connection for flooding, at `flooded_at`."""
        self.flooded_at = -math.inf
        self.full_at = -math.inf
        """When a connection was last cut at the connection limit, without a flood."""
        self._closed_unreported: list[ClosedConnection] = []

    def __len__(self) -> int:
        return len(self._open)

    def __contains__(self, descriptor: int) -> bool:
        return descriptor in self._open

    def is_from(self, descriptor: int, address: str) -> bool:
        """Whether the connection is open and its remote address is `address`, a message's `Peer-Address`."""
        connection = self._open.get(descriptor)
        return connection is not None and connection.address == address.partition("%")[0]

    @property
    def active(self) -> int:
        """The number of connections on which something has arrived."""
        return len(self._open) - len(self._silent)

    @property
    def member_count(self) -> int:
        return len(self._open) - len(self._non_members)

    def is_connected(self, curve: bytes) -> bool:
        return curve in self._by_key

    def routing_ids(self, curve: bytes) -> list[bytes]:
        """The routing ids of all open connections authenticated with this key, oldest first."""
        return [self._open[descriptor].routing_id for descriptor in self._by_key.get(curve, ())]

    def record_opened(self, descriptor: int, now: float) -> None:
        """Track an accepted connection. If it exceeds a limit, cut a silent one."""
        self.record_closed(descriptor)
        self._open[descriptor] = _Connection(now, descriptors.remote_address(descriptor))
        source = descriptors.source(descriptor)
        self._silent.add(descriptor, source)
        self._non_members.add(descriptor)
        if (oldest := self._silent.oldest_over_limit(source)) is not None:
            self.flooded_by, self.flooded_at = source, now
            self.cut(oldest)
        elif len(self._open) > self._limits.max_inbound:
            oldest, busiest = self._silent.oldest_of_busiest()
            if self._silent.count(busiest) > FLOOD_THRESHOLD:
                self.flooded_by, self.flooded_at = busiest, now
            else:
                self.full_at = now
            self.cut(oldest)

    def rtts(self) -> Iterator[tuple[bytes, RoundTrip]]:
        """Yield (key, RTT) for the next `MAX_RTTS_PER_CALL` authenticated connections, and move them to the back
        of the queue. A message moves its connection to the front."""
        for descriptor in list(islice(self._to_measure, MAX_RTTS_PER_CALL)):
            self._to_measure.move_to_end(descriptor)
            yield self._open[descriptor].curve, descriptors.round_trip(descriptor)

    def record_closed(self, descriptor: int) -> None:
        """Stop tracking a connection. If it was authenticated, `take_closed` will return it."""
        connection = self._untrack(descriptor)
        if connection is not None and connection.curve:
            self._closed_unreported.append(ClosedConnection(connection.curve, connection.routing_id))

    def take_closed(self) -> list[ClosedConnection]:
        closed, self._closed_unreported = self._closed_unreported, []
        return closed

    def _untrack(self, descriptor: int) -> _Connection | None:
        connection = self._open.pop(descriptor, None)
        self._silent.discard(descriptor)
        self._non_members.discard(descriptor)
        self._to_measure.pop(descriptor, None)
        if connection is not None:
            self._unindex_key(descriptor, connection.curve)
        return connection

    def _unindex_key(self, descriptor: int, curve: bytes) -> None:
        others = [each for each in self._by_key.pop(curve, ()) if each != descriptor]
        if others:
            self._by_key[curve] = others

    def record_delivered(self, descriptor: int, size: int) -> None:
        if connection := self._open.get(descriptor):
            connection.delivered += size
            self._silent.discard(descriptor)

    def record_sender(self, descriptor: int, curve: bytes, routing_id: bytes, members: Container[bytes]) -> bool:
        """Record the key and routing id of a received message. Returns whether they are new for this connection."""
        if (connection := self._open.get(descriptor)) is None:
            return False
        is_new_sender = connection.curve != curve or connection.routing_id != routing_id
        if is_new_sender:
            self._unindex_key(descriptor, connection.curve)
            self._by_key.setdefault(curve, []).append(descriptor)
            self._by_key[curve].sort(key=lambda each: self._open[each].started_at)
            self._to_measure[descriptor] = None
            connection.curve = curve
            connection.routing_id = routing_id
            self._non_members.add(descriptor)
        self._to_measure.move_to_end(descriptor, last=False)
        if descriptor in self._non_members and curve in members:
            self._non_members.remove(descriptor)
        return is_new_sender

    def set_members(self, members: Container[bytes]) -> None:
        """Demote the connections of former members. Their non-member timeout starts at the last sweep."""
        for descriptor, connection in self._open.items():
            if descriptor not in self._non_members and connection.curve not in members:
                self._non_members.add(descriptor)
                connection.started_at = max(connection.started_at, self._non_members_swept_at)

    def sweep(self, schedule: Schedule) -> None:
        """When due, answer key queries, and cut connections that buffer too much or exceed the non-member timeout."""
        now = schedule.now
        if self._open and schedule.is_due(self._batch_swept_at + SECONDS_BETWEEN_BATCH_SWEEPS, TIMER_SLACK):
            self._batch_swept_at = now
            batch = self._take_next_batch()
        elif self._non_members and schedule.is_due(self._non_members_swept_at + SECONDS_BETWEEN_NON_MEMBER_SWEEPS):
            batch = []
        else:
            return
        self._non_members_swept_at = now
        for descriptor in self._non_members.union(batch):
            self._sweep_connection(descriptor, now)

    def _sweep_connection(self, descriptor: int, now: float) -> None:
        info = descriptors.tcp_info(descriptor)
        if info is None:
            self.record_closed(descriptor)
        elif self._open[descriptor].awaits_key_answer(info):
            descriptors.write_raw_reply(descriptor, len(QUERY), self.key_answer())
            self._untrack(descriptor)
            descriptors.shut_down(descriptor)
        else:
            self._enforce_limits(descriptor, info, now)

    def _enforce_limits(self, descriptor: int, info: descriptors.TcpInfo, now: float) -> None:
        connection = self._open[descriptor]
        age = now - connection.started_at
        is_buffering = info.received - connection.delivered - age * _PING_BYTES_RATE > self._max_undelivered
        is_expired = descriptor in self._non_members and age > self._non_member_timeout(connection, info.round_trip)
        if is_buffering or is_expired:
            self.cut(descriptor)

    def _take_next_batch(self) -> list[int]:
        waiting = self._to_sweep or list(self._open)
        self._to_sweep = waiting[SWEEP_BATCH_SIZE:]
        return [descriptor for descriptor in waiting[:SWEEP_BATCH_SIZE] if descriptor in self._open]

    def _non_member_timeout(self, connection: _Connection, rtt: RoundTrip) -> float:
        """The maximum age in seconds. Before the first message, it is only the time for a handshake."""
        timeout = self._limits.non_member_lifetime
        return timeout if connection.delivered else min(timeout, self._limits.first_message_timeout(rtt))

    def addresses_lost(self, addresses: Collection[str]) -> None:
        """Close the connections to local addresses that this host has lost. Nothing else would report them dead."""
        for descriptor in [each for each in self._open if descriptors.local_address(each) in addresses]:
            self.record_closed(descriptor)
            descriptors.shut_down(descriptor)

    def close_stalled(self, curves: Container[bytes]) -> None:
        """Close the connections of these keys that are in TCP retransmission backoff."""
        for descriptor in [each for each, connection in self._open.items() if connection.curve in curves]:
            if descriptors.is_backing_off(descriptor):
                self.record_closed(descriptor)
                descriptors.shut_down(descriptor)

    def cut(self, descriptor: int) -> None:
        """Shut a connection down and count it. libzmq sees a close by the remote end."""
        if self._untrack(descriptor) is not None:
            self.cuts += 1
            descriptors.shut_down(descriptor)
