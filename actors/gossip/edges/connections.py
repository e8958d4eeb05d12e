"""Tracks the inbound TCP connections, measures their RTTs, and cuts (shuts down) those that exceed a limit.

- Non-members: a connection that does not authenticate as a member is cut after a timeout, or when its source has
  too many of them.
- Floods: at the connection limit, the oldest *silent* connection (one without a message yet) of the *source* (IPv4
  address or IPv6 /64) with the most is cut. So a flooder loses its own connections, and a new node has time to send.
- Keys: a key with too many connections loses the one that it has used least recently.

A connection is cut with shutdown(2), and libzmq then closes it. ZeroMQ's own way to close one would wait for a client
that does not read. `curve` is a public CURVE key (ZeroMQ's). A *chunk* is a piece of a connection's byte stream, as
libzmq delivers it. A *key query* asks for this node's public key, in place of a handshake.
"""

import math
from collections import OrderedDict
from collections.abc import Collection, Container, Iterator, Sequence
from itertools import islice

from msgspec import Struct

from actors.gossip.edges import descriptors
from actors.gossip.edges.curve import CurveServer
from actors.gossip.edges.events import Event, InboundClosed
from actors.gossip.edges.handshake_queue import HandshakeQueue
from actors.gossip.edges.key_queries import QUERY
from actors.gossip.edges.limits import Limits
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.util.schedule import Schedule
from smeg.wire.code_queries import GREETING_BYTES

SECONDS_BETWEEN_NON_MEMBER_SWEEPS = 0.25
MAX_RTTS_PER_CALL = 128
TIMER_SLACK = 0.6
"""Seconds by which periodic work may be deferred, so that it shares the Gossip actor's wake-up for a heartbeat."""
FLOOD_THRESHOLD = 8
"""More silent connections than this from one source count as a flood. Hosts behind a NAT may open a few at once."""
CLOSED_DESCRIPTOR = -1


class Connection(Struct, eq=False):
    descriptor: int
    """`CLOSED_DESCRIPTOR` once it has closed."""
    address: str
    source: str
    started_at: float
    """When it was accepted, advanced in the handshake, or stopped being a member's. Timeouts count from here."""
    routing_id: bytes = b""
    session: CurveServer | None = None
    """Like `routing_id`, it is set when the socket has announced the connection."""
    opening: bytes = b""
    """The client's first bytes, which may be a key query."""
    waiting: bytes = b""
    """Input that waits in the `HandshakeQueue`."""
    curve: bytes = b""
    """The authenticated key. It is empty until the first message, because a dial-back sends none."""
    non_member_cost: int = 0
    """Compared with `Limits.max_non_member_bytes`."""


class ConnectionsBySource:
    """The descriptors of some connections, by source."""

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
    """The inbound connections. libzmq's monitor reports by descriptor that one has opened or closed. Its socket names
    them by routing id, and `attach` links the two. Appends `InboundClosed` to `events`.

    libzmq may reuse a descriptor before the old connection's chunks are read. Until the new connection is announced,
    an old one from the same address can be mistaken for it, and can get it cut. The remote node then reconnects. No
    message is ever attributed to the wrong key, because a session reads only the chunks of its routing id.
    """

    def __init__(self, limits: Limits, events: list[Event]) -> None:
        self._open: dict[int, Connection] = {}
        self._by_routing_id: dict[bytes, Connection] = {}
        self._ended: OrderedDict[bytes, Connection] = OrderedDict()
        """Closed connections whose last messages may be unread, by routing id."""
        self._by_key: dict[bytes, list[Connection]] = {}
        """The open connections of each key. The one with the newest message is last."""
        self._to_measure: OrderedDict[Connection, None] = OrderedDict()
        """The authenticated connections, in the order in which `rtts` reads them."""
        self._non_members: set[Connection] = set()
        """The open connections that have not authenticated as a member."""
        self._silent = ConnectionsBySource(limits.max_silent_per_address)
        self._strangers = ConnectionsBySource(limits.max_non_members_per_address)
        """The connections whose first message came from a non-member, until it is a member."""
        self.handshakes: HandshakeQueue[Connection] = HandshakeQueue()
        self._limits = limits
        self._events = events
        self._swept_at = -math.inf
        self.cuts = 0
        self.flooded_by = ""
        """The source that last lost a connection for flooding, at `flooded_at`."""
        self.flooded_at = -math.inf
        self.full_at = -math.inf
        """When a connection was last cut at the connection limit, without a flood."""

    def __len__(self) -> int:
        return len(self._open)

    @property
    def active(self) -> int:
        """The number of connections on which a message has arrived."""
        return len(self._open) - len(self._silent)

    @property
    def member_count(self) -> int:
        return len(self._open) - len(self._non_members)

    def is_connected(self, curve: bytes) -> bool:
        return curve in self._by_key

    def of_key(self, curve: bytes) -> Sequence[Connection]:
        """The open connections that are authenticated with this key. The one with the newest message is last."""
        return self._by_key.get(curve, ())

    def with_routing_id(self, routing_id: bytes) -> Connection | None:
        return self._by_routing_id.get(routing_id) or self._ended.get(routing_id)

    def record_opened(self, descriptor: int, now: float) -> None:
        """Track an accepted connection. If it exceeds a limit, cut a silent one."""
        self.record_closed(descriptor)
        address = descriptors.remote_address(descriptor)
        source = descriptors.source_of(address)
        self._open[descriptor] = connection = Connection(descriptor, address, source, now)
        self._silent.add(descriptor, source)
        self._non_members.add(connection)

        oldest = self._silent.oldest_over_limit(source)
        if oldest is not None:
            self.flooded_by = source
            self.flooded_at = now
            self.cut(self._open[oldest])
        elif len(self._open) > self._limits.max_inbound:
            oldest, busiest = self._silent.oldest_of_busiest()
            if self._silent.count(busiest) > FLOOD_THRESHOLD:
                self.flooded_by = busiest
                self.flooded_at = now
            else:
                self.full_at = now
            self.cut(self._open[oldest])

    def attach(self, descriptor: int, address: str, routing_id: bytes, session: CurveServer) -> Connection | None:
        """Give the open connection its routing id and its session. Returns None if the id is an earlier connection's.
        `address` is the `Peer-Address` of the socket's notice."""
        connection = self._open.get(descriptor)
        if connection is None or connection.address != address.partition("%")[0]:
            return None
        if connection.curve:
            return None
        if connection.routing_id and not _is_later(routing_id, connection.routing_id):
            return None

        self._by_routing_id.pop(connection.routing_id, None)
        self.handshakes.discard(connection.source, connection)
        connection.routing_id = routing_id
        connection.session = session
        connection.opening = connection.waiting = b""
        self._by_routing_id[routing_id] = connection
        return connection

    def record_message(self, connection: Connection, curve: bytes, members: Container[bytes]) -> bool:
        """Record a message from the holder of `curve`. Returns whether it is the first of an open connection."""
        if connection.descriptor == CLOSED_DESCRIPTOR:
            return False

        same_key = self._by_key.setdefault(curve, [])
        is_first = not connection.curve
        if is_first:
            connection.curve = curve
            same_key.append(connection)
            self._silent.discard(connection.descriptor)
            self._to_measure[connection] = None
            if len(same_key) > self._limits.max_inbound_per_key:
                least_recently_used = same_key[0]
                self.cut(least_recently_used)
        elif same_key[-1] is not connection:
            same_key.remove(connection)
            same_key.append(connection)
        self._to_measure.move_to_end(connection, last=False)

        if connection in self._non_members and curve in members:
            self._non_members.remove(connection)
            self._strangers.discard(connection.descriptor)
        elif is_first:
            self._strangers.add(connection.descriptor, connection.source)
            if (oldest := self._strangers.oldest_over_limit(connection.source)) is not None:
                self.cut(self._open[oldest])
        return is_first

    def rtts(self) -> Iterator[tuple[bytes, RoundTrip]]:
        """Yield (key, RTT) for the next `MAX_RTTS_PER_CALL` authenticated connections, and move them to the back
        of the queue. A message moves its connection to the front."""
        for connection in list(islice(self._to_measure, MAX_RTTS_PER_CALL)):
            self._to_measure.move_to_end(connection)
            yield connection.curve, descriptors.round_trip(connection.descriptor)

    def record_closed(self, descriptor: int) -> None:
        """Stop tracking a connection that has closed. Its unread messages are still delivered."""
        if (connection := self._open.get(descriptor)) is None:
            return
        self._untrack(connection)
        if connection.session is not None and connection.session.is_ready:
            self._ended[connection.routing_id] = connection
            if len(self._ended) > self._limits.max_inbound:
                self._ended.popitem(last=False)
        if connection.curve and connection.curve not in self._by_key:
            self._events.append(InboundClosed(connection.curve))

    def forget_ended(self, routing_id: bytes) -> None:
        self._ended.pop(routing_id, None)

    def forget_all_ended(self) -> None:
        """Call this when the socket is empty."""
        self._ended.clear()

    def _untrack(self, connection: Connection) -> None:
        del self._open[connection.descriptor]
        self._silent.discard(connection.descriptor)
        self._strangers.discard(connection.descriptor)
        connection.descriptor = CLOSED_DESCRIPTOR
        self._by_routing_id.pop(connection.routing_id, None)
        self._non_members.discard(connection)
        self._to_measure.pop(connection, None)
        self.handshakes.discard(connection.source, connection)
        if connection.curve:
            self._by_key[connection.curve].remove(connection)
            if not self._by_key[connection.curve]:
                del self._by_key[connection.curve]

    def set_members(self, members: Container[bytes]) -> None:
        """Demote the connections of former members. Their non-member timeout starts at the next sweep."""
        for connection in self._open.values():
            if connection not in self._non_members and connection.curve not in members:
                self._non_members.add(connection)
                connection.started_at = math.inf

    def is_sweep_due(self, schedule: Schedule) -> bool:
        return bool(self._non_members) and schedule.is_due(self._swept_at + SECONDS_BETWEEN_NON_MEMBER_SWEEPS)

    def sweep(self, now: float, read_until: float) -> None:
        """Close the connections whose key query is answered, and cut those that exceed a timeout. Input that came
        after `read_until` may be unread, so that time does not count against a handshake."""
        self._swept_at = now
        for connection in list(self._non_members):
            connection.started_at = min(connection.started_at, now)  # `set_members` leaves it infinite.
            if connection.opening == QUERY and _has_sent_key_answer(connection):
                self._shut_down(connection)
            elif self._has_timed_out(connection, now, read_until):
                self.cut(connection)

    def _has_timed_out(self, connection: Connection, now: float, read_until: float) -> bool:
        """Before the first message, a connection has only the time for a handshake."""
        if now - connection.started_at > self._limits.non_member_lifetime:
            return True
        age = read_until - connection.started_at
        if connection.curve or age <= self._limits.min_first_message_wait:
            return False
        return age > self._limits.first_message_timeout(descriptors.round_trip(connection.descriptor))

    def addresses_lost(self, addresses: Collection[str]) -> None:
        """Close the connections to local addresses that this host has lost. Nothing else would report them dead."""
        self._close_all([each for each in self._open if descriptors.local_address(each) in addresses])

    def port_lost(self, port: int) -> None:
        self._close_all([each for each in self._open if descriptors.local_port(each) == port])

    def close_stalled(self, curves: Collection[bytes]) -> None:
        """Close the connections of these keys that are in TCP retransmission backoff."""
        of_keys = (connection.descriptor for curve in curves for connection in self.of_key(curve))
        self._close_all(list(filter(descriptors.is_backing_off, of_keys)))

    def _close_all(self, closing: list[int]) -> None:
        for descriptor in closing:
            self.record_closed(descriptor)
            descriptors.shut_down(descriptor)

    def cut(self, connection: Connection) -> None:
        """Shut a connection down and count it. Its unread chunks are discarded."""
        self.forget_ended(connection.routing_id)
        if connection.descriptor != CLOSED_DESCRIPTOR:
            self.cuts += 1
            self._shut_down(connection)

    def _shut_down(self, connection: Connection) -> None:
        # libzmq may have closed the descriptor since the monitor was read.
        if connection.address and descriptors.remote_address(connection.descriptor) == connection.address:
            descriptors.shut_down(connection.descriptor)
        self._untrack(connection)


def _has_sent_key_answer(connection: Connection) -> bool:
    """libzmq writes on a thread of its own, so only TCP's counter shows that more than the greeting has left."""
    info = descriptors.tcp_info(connection.descriptor)
    return info is None or info.sent > GREETING_BYTES


def _is_later(routing_id: bytes, other: bytes) -> bool:
    """libzmq numbers its connections with a 32-bit counter, which starts anywhere."""
    distance = (int.from_bytes(routing_id) - int.from_bytes(other)) % 2**32
    return 0 < distance < 2**31  # Serial number arithmetic (RFC 1982).
