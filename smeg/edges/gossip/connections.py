"""The TCP connections that others made to this node. Connections that misuse it are cut.

libzmq limits the size of a frame and the number of messages in a queue, but not the number of frames in a message. So a
message of endless frames would fill its memory, and no reader would ever see it. The kernel knows how many bytes have
arrived on each connection. If many more have arrived than were delivered, the connection is cut.

Connections of strangers that stay too long are cut, too. When there are too many connections, a silent one is cut: the
oldest of the address that holds most. So an address that opens thousands loses its own, and a node that has just
connected from elsewhere has time to send something. This file reads no messages.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Collection, Container, Iterator
from itertools import islice

from msgspec import Struct

from smeg.edges.gossip.descriptors import (
    is_backing_off,
    own_address,
    remote_address,
    round_trip,
    shut_down,
    source,
    tcp_info,
    write_raw_reply,
)
from smeg.edges.gossip.frames import MAX_PAYLOAD_BYTES
from smeg.edges.gossip.key_queries import GREETING_BYTES, QUERY
from smeg.edges.gossip.zmq_sockets import Limits
from smeg.model.tunnels.round_trip import RoundTrip
from smeg.schedule import Schedule

SWEEP_STRANGERS_EVERY = 0.25
"""Seconds between two checks of the connections that have not proved a member's key, while there are any."""
SWEEP_ALL_EVERY = 2.0
"""Seconds between two checks of the connections of members."""
MAX_SWEPT = 512
"""Connections of members that one check looks at. If there are more, they take turns."""
MAX_MEASURED = 128
"""Connections whose round-trip times are read at once."""
TIMER_SLACK = 0.6
"""Regular work, like that check, may wait this long for a heartbeat, which wakes the Gossip actor anyway."""
FLOOD_THRESHOLD = 8
"""Silent connections of one address that are no flood. Several hosts behind a NAT may connect at the same moment."""
_PING_BYTES_RATE = 64.0
"""Bytes a second that may arrive without being delivered: the ZeroMQ pings and pongs of older versions never are."""


class _Connection(Struct):
    since: float
    address: str
    delivered: int = 0
    curve: bytes = b""
    """The key that the connection has proved, known from its first message on."""
    routing_id: bytes = b""
    """Also known from its first message on."""


class ClosedConnection(Struct, frozen=True):
    """A connection that had proved a key has ended, and this node did not cut it."""

    curve: bytes
    routing_id: bytes


class SilentConnections:
    """The descriptors of the connections on which nothing has arrived yet, by source address."""

    def __init__(self, max_per_source: int) -> None:
        self._max_per_source = max_per_source
        self._sources: dict[int, str] = {}
        self._by_source: dict[str, dict[int, None]] = {}
        """The connections of each address, the oldest first."""

    def __len__(self) -> int:
        return len(self._sources)

    def add(self, descriptor: int, source: str) -> None:
        self._sources[descriptor] = source
        self._by_source.setdefault(source, {})[descriptor] = None

    def discard(self, descriptor: int) -> None:
        """Something has arrived on the connection, or it has ended."""
        source = self._sources.pop(descriptor, None)
        if source is not None:
            del self._by_source[source][descriptor]
            if not self._by_source[source]:
                del self._by_source[source]

    def count(self, source: str) -> int:
        return len(self._by_source.get(source, ()))

    def surplus(self, source: str) -> int | None:
        """The connection to end if this address holds too many."""
        connections = self._by_source.get(source, {})
        return next(iter(connections)) if len(connections) > self._max_per_source else None

    def oldest_of_busiest(self) -> tuple[int, str]:
        """The connection to end if there are too many in total, and its source address. There has to be at least
        one."""
        source = max(self._by_source, key=lambda each: len(self._by_source[each]))
        return next(iter(self._by_source[source])), source


class Connections:
    """Connections are named by descriptor, as in the events of the socket monitor and in the messages.

    libzmq may close a descriptor and open it again as something else, before the end of the old connection is reported
    or its last messages are read. So a message counts for a connection only if both come from the same address. The
    wrong connection may still be cut, or counted for another key of its address until its next message. Both do little
    harm: only sockets can be shut down, a connection that was cut is made again, and no message is accepted because of
    the key that is noted here.
    """

    def __init__(self, limits: Limits) -> None:
        self._open: dict[int, _Connection] = {}
        self._by_key: dict[bytes, list[int]] = {}
        """The open connections of each key, the oldest first."""
        self._to_measure: OrderedDict[int, None] = OrderedDict()
        """The connections that have proved a key, in the order in which `rtts` reads them."""
        self._to_sweep: list[int] = []
        """The connections that have not had their turn in the current round of checks."""
        self._of_strangers: set[int] = set()
        """The open connections that have not proved a member's key."""
        self._silent = SilentConnections(limits.max_silent_per_address)
        self._max_open = limits.max_inbound
        self._max_undelivered = limits.max_undelivered + limits.receive_queue * MAX_PAYLOAD_BYTES
        self._limits = limits
        self._strangers_swept_at = self._all_swept_at = -math.inf
        self.key_answer: Callable[[], bytes] = bytes
        """Makes the answer to a key query (`key_queries.py`)."""
        self.cuts = 0
        self.flooded_by = ""
        """The address whose silent connection was last cut because there were too many."""
        self.flooded_at = -math.inf
        """The time at which that happened."""
        self.full_at = -math.inf
        """When a connection was last cut for lack of room, although no address held many silent ones."""
        self.ended: list[ClosedConnection] = []
        """The connections that have ended since the owner last emptied this list."""

    def __len__(self) -> int:
        return len(self._open)

    def __contains__(self, descriptor: int) -> bool:
        return descriptor in self._open

    def is_from(self, descriptor: int, address: str) -> bool:
        """Whether this is an open connection from the `Peer-Address` of a message."""
        connection = self._open.get(descriptor)
        return connection is not None and connection.address == address.partition("%")[0]

    @property
    def active(self) -> int:
        """The number of connections on which something has arrived."""
        return len(self._open) - len(self._silent)

    @property
    def member_count(self) -> int:
        """The number of connections that have proved a member's key."""
        return len(self._open) - len(self._of_strangers)

    def is_connected(self, curve: bytes) -> bool:
        """Whether there is an open connection that has proved this key."""
        return curve in self._by_key

    def routing_ids(self, curve: bytes) -> list[bytes]:
        """The routing ids of all open connections that have proved this key, the oldest first."""
        return [self._open[descriptor].routing_id for descriptor in self._by_key.get(curve, ())]

    def opened(self, descriptor: int, now: float) -> None:
        self.closed(descriptor)
        self._open[descriptor] = _Connection(now, remote_address(descriptor))
        origin = source(descriptor)
        self._silent.add(descriptor, origin)
        self._of_strangers.add(descriptor)
        surplus = self._silent.surplus(origin)
        is_flood = surplus is not None
        if surplus is None and len(self._open) > self._max_open:
            surplus, origin = self._silent.oldest_of_busiest()
            is_flood = self._silent.count(origin) > FLOOD_THRESHOLD
        if surplus is None:
            return
        if is_flood:
            self.flooded_by, self.flooded_at = origin, now
        else:
            self.full_at = now
        self.cut(surplus)

    def rtts(self) -> Iterator[tuple[bytes, RoundTrip]]:
        """The current round-trip time of at most `MAX_MEASURED` connections that have proved a key, with that key.
        Those on which a message has just arrived come first, and the others take turns."""
        for descriptor in list(islice(self._to_measure, MAX_MEASURED)):
            self._to_measure.move_to_end(descriptor)
            yield self._open[descriptor].curve, round_trip(descriptor)

    def closed(self, descriptor: int) -> None:
        connection = self._forget(descriptor)
        if connection is not None and connection.curve:
            self.ended.append(ClosedConnection(connection.curve, connection.routing_id))

    def _forget(self, descriptor: int) -> _Connection | None:
        connection = self._open.pop(descriptor, None)
        self._silent.discard(descriptor)
        self._of_strangers.discard(descriptor)
        self._to_measure.pop(descriptor, None)
        if connection is not None:
            self._forget_key(descriptor, connection.curve)
        return connection

    def _forget_key(self, descriptor: int, curve: bytes) -> None:
        if others := [each for each in self._by_key.pop(curve, ()) if each != descriptor]:
            self._by_key[curve] = others

    def delivered(self, descriptor: int, size: int) -> None:
        """`size` bytes of a message were read from this connection."""
        if connection := self._open.get(descriptor):
            connection.delivered += size
            self._silent.discard(descriptor)

    def authenticated(self, descriptor: int, curve: bytes, routing_id: bytes, members: Container[bytes]) -> bool:
        """A message on this connection proved this key, and came under this routing id. Returns whether it is the
        first message."""
        connection = self._open.get(descriptor)
        if connection is None:
            return False
        is_first = connection.curve != curve or connection.routing_id != routing_id
        if is_first:
            self._forget_key(descriptor, connection.curve)
            self._by_key.setdefault(curve, []).append(descriptor)
            self._by_key[curve].sort(key=lambda each: self._open[each].since)
            self._to_measure[descriptor] = None
            connection.curve = curve
            connection.routing_id = routing_id
            self._of_strangers.add(descriptor)
        self._to_measure.move_to_end(descriptor, last=False)
        if descriptor in self._of_strangers and curve in members:
            self._of_strangers.remove(descriptor)
        return is_first

    def set_members(self, members: Container[bytes]) -> None:
        """Apply a new list of members. A former member is a stranger from now on, and its connection may stay as long
        as a stranger's."""
        for descriptor, connection in self._open.items():
            if descriptor not in self._of_strangers and connection.curve not in members:
                self._of_strangers.add(descriptor)
                connection.since = max(connection.since, self._strangers_swept_at)

    def sweep(self, schedule: Schedule) -> None:
        """Cut the connections that buffer too much, and those that stay too long without being a member's."""
        now = schedule.now
        check_members = bool(self._open) and schedule.is_due(self._all_swept_at + SWEEP_ALL_EVERY, TIMER_SLACK)
        if check_members:
            self._all_swept_at = now
        elif not (self._of_strangers and schedule.is_due(self._strangers_swept_at + SWEEP_STRANGERS_EVERY)):
            return
        self._strangers_swept_at = now
        for descriptor in self._of_strangers.union(self._next_to_sweep() if check_members else ()):
            connection, is_stranger = self._open[descriptor], descriptor in self._of_strangers
            age = now - connection.since
            measured = tcp_info(descriptor)
            if measured is None:
                self.closed(descriptor)
                continue
            # libzmq reports a connection before its own thread has sent the greeting, which the answer has to follow.
            if measured.received == len(QUERY) and measured.sent >= GREETING_BYTES and not connection.delivered:
                write_raw_reply(descriptor, len(QUERY), self.key_answer())
                self._forget(descriptor)
                shut_down(descriptor)
                continue
            is_buffering = measured.received - connection.delivered - age * _PING_BYTES_RATE > self._max_undelivered
            if is_buffering or (is_stranger and age > self._stranger_timeout(connection, measured.round_trip)):
                self.cut(descriptor)

    def _next_to_sweep(self) -> list[int]:
        waiting = self._to_sweep or list(self._open)
        self._to_sweep = waiting[MAX_SWEPT:]
        return [descriptor for descriptor in waiting[:MAX_SWEPT] if descriptor in self._open]

    def _stranger_timeout(self, connection: _Connection, rtt: RoundTrip) -> float:
        """Seconds that the connection of a stranger may stay. Before its first message, that is only as long as a
        handshake may take."""
        stay = self._limits.stranger_seconds
        return stay if connection.delivered else min(stay, self._limits.first_message_timeout(rtt))

    def addresses_lost(self, addresses: Collection[str]) -> None:
        """This host has lost these addresses. End the connections to them, because nothing else reports that they are
        dead."""
        for descriptor in [descriptor for descriptor in self._open if own_address(descriptor) in addresses]:
            self.closed(descriptor)
            shut_down(descriptor)

    def end_backing_off(self, curves: Container[bytes]) -> None:
        """End the connections of these keys on which TCP is backing off."""
        for descriptor in [each for each, open_one in self._open.items() if open_one.curve in curves]:
            if is_backing_off(descriptor):
                self.closed(descriptor)
                shut_down(descriptor)

    def cut(self, descriptor: int) -> None:
        """End a connection. To libzmq it looks as if the other side had closed it."""
        if self._forget(descriptor) is None:
            return
        self.cuts += 1
        shut_down(descriptor)
