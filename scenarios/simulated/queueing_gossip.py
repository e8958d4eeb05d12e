"""Emulates the Gossip actor on a host with a modelled CPU: reading and sending cost time, so messages queue up."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from math import ceil

from actors.gossip.actor import LIMITS
from actors.gossip.catch_ups import FlushBarriers
from actors.gossip.send_queue import SendQueue
from actors.runtimes.runtime import Runtime
from scenarios.simulated import costs
from scenarios.simulated.gossip import FutureVersionGossip, SimulatedGossip
from scenarios.simulated.network import HEARTBEAT_KIND, Network, Station
from scenarios.simulated.processor import Processor
from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.edges.gossip.heartbeat_sockets import RECEIVE_BUFFER
from smeg.edges.gossip.transport import BACKLOG_SECONDS
from smeg.replacing import replace
from smeg.schedule import Schedule

DATAGRAMS_IN_BUFFER = 2 * RECEIVE_BUFFER // 1024
"""The kernel doubles the size of a buffer, and counts about a kilobyte for each datagram."""
MESSAGES_IN_CONNECTION = LIMITS.send_queue + 32
"""The sender's queue, and an estimate for the buffers on the way."""

Arrival = tuple[bytes, str, m.Channel, bytes]
"""The CURVE key of the sender, the mesh, the channel and the payload."""


class UnreadMessages:
    """The receive queues of the kernel and libzmq. A full queue drops new messages."""

    def __init__(self, most_datagrams: int) -> None:
        self._most_datagrams = most_datagrams
        self._datagrams: list[Arrival] = []
        self._connections: dict[bytes, deque[Arrival]] = {}
        """The non-empty queues by the sender's CURVE key, in round-robin order."""

    def __bool__(self) -> bool:
        return bool(self._datagrams or self._connections)

    @property
    def connections(self) -> int:
        """The number of connections with unread messages."""
        return len(self._connections)

    def add(self, arrival: Arrival) -> None:
        curve, _, channel, payload = arrival
        if is_datagram(channel, payload):
            if len(self._datagrams) < self._most_datagrams:
                self._datagrams.append(arrival)
        elif len(queue := self._connections.setdefault(curve, deque())) < MESSAGES_IN_CONNECTION:
            queue.append(arrival)

    def take_datagrams(self) -> list[Arrival]:
        taken, self._datagrams = self._datagrams, []
        return taken

    def take_messages(self, limit: int) -> list[Arrival]:
        taken: list[Arrival] = []
        while self._connections and len(taken) < limit:
            curve = next(iter(self._connections))
            queue = self._connections.pop(curve)
            taken.append(queue.popleft())
            if queue:
                self._connections[curve] = queue
        return taken


def is_datagram(channel: m.Channel, payload: bytes) -> bool:
    return channel is m.Channel.HEARTBEAT and payload[:1] == HEARTBEAT_KIND


class QueueingGossip(SimulatedGossip):
    """`size` is the host's normal fraction of a core. Batch sizes and the datagram buffer scale with it, so that a
    small host with few clients behaves like a whole core with many."""

    def __init__(
        self, runtime: Runtime, network: Network, station: Station, *addresses: str, processor: Processor, size: float
    ) -> None:
        super().__init__(runtime, network, station, *addresses)
        self._processor = processor
        self._unread = UnreadMessages(ceil(DATAGRAMS_IN_BUFFER * size))
        self._batch = ceil(LIMITS.batch * size)
        self._is_readable_waiting = False
        self._queue = SendQueue(self._address_book.is_peer)
        self._catch_ups = FlushBarriers(self._queue)
        self._last_arrivals: dict[bytes, float] = {}
        """When each connection last received data."""
        self._connected: set[bytes] = set()
        """The CURVE keys whose handshakes have been charged."""

    def arrive(self, curve: bytes, mesh: str, channel: m.Channel, payload: bytes) -> None:
        self._unread.add((curve, mesh, channel, payload))
        if not is_datagram(channel, payload):
            self._last_arrivals[curve] = self.runtime.now()
        if not self._is_readable_waiting:
            self._is_readable_waiting = True
            self.address.tell(m.Readable())

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        out: Iterable[Message] = ()
        match message:
            case m.Readable():
                self._is_readable_waiting = False
            case m.Spread() | m.SendMember() | m.SendNonMember():
                self._queue.put(message)
            case m.CatchUp():
                self._catch_ups.add_barrier(message)
            case m.MembersChanged():
                self._catch_ups.members_changed(message.mesh, message.with_hidden)
                out = super().handle(message, now)
            case m.MeshStopped():
                self._send_all(now)
                self._catch_ups.mesh_stopped(message.mesh)
                out = super().handle(message, now)
            case _:
                out = super().handle(message, now)
        return out

    def act(self, schedule: Schedule) -> Iterable[Message]:
        """Send, read and send a batch, as the real actor does. The next round starts when the CPU has done that."""
        if self._queue:
            self._send_batch(schedule.now)
        self._catch_ups.after_send(self._unread.connections, schedule.now)
        out = self._read_connections(schedule.now) if self._unread.connections else []
        replies = self._catch_ups.poll_replies(self._batch, is_more_waiting=bool(self._unread.connections))
        if self._queue:
            self._send_batch(schedule.now)
        if self._unread:
            out += self._read_datagrams()
        if self._unread or self._queue or self._catch_ups.has_pending:
            schedule.wake_at(schedule.now)
        return [*out, *replies]

    def end(self) -> None:
        self._send_all(self.runtime.now())
        super().end()

    def _read_connections(self, now: float) -> list[Message]:
        messages = self._unread.take_messages(self._batch)
        self._processor.charge(self, costs.TRANSFER * len(messages))
        out: list[Message] = []
        for received in self._accept(messages):
            arrived_at = self._last_arrivals[received.curve]
            out.append(replace(received, arrived_at=arrived_at) if now > arrived_at + BACKLOG_SECONDS else received)
            if received.sender is not None:
                self._catch_ups.note_heard(received.mesh, received.sender, arrived_at)
        return out

    def _read_datagrams(self) -> list[Message]:
        datagrams = self._unread.take_datagrams()
        self._processor.charge(self, costs.DATAGRAM * len(datagrams))
        senders: dict[tuple[str, bytes], list[NodeKey]] = {}
        for heartbeat in self._accept(datagrams):
            if heartbeat.sender is not None:
                senders.setdefault((heartbeat.mesh, heartbeat.payload), []).append(heartbeat.sender)
        return [m.HeartbeatsReceived(mesh, payload, tuple(keys)) for (mesh, payload), keys in senders.items()]

    def _accept(self, arrivals: list[Arrival]) -> Iterator[m.Received]:
        for arrival in arrivals:
            self._charge_handshake(arrival[0])
            if (received := self._identify(*arrival)) is not None:
                yield received

    def _charge_handshake(self, curve: bytes) -> None:
        if curve not in self._connected:
            self._connected.add(curve)
            self._processor.charge("libzmq", costs.HANDSHAKE)

    def _send_batch(self, now: float) -> None:
        for message in self._queue.take(self._batch):
            super().handle(message, now)

    def _send_all(self, now: float) -> None:
        while self._queue:
            self._send_batch(now)

    def _transmit(self, target: Station, mesh: str, channel: m.Channel, payload: bytes) -> None:
        self._charge_handshake(target.curve)
        self._processor.charge(self, costs.DATAGRAM if is_datagram(channel, payload) else costs.TRANSFER)
        super()._transmit(target, mesh, channel, payload)


class FutureVersionQueueingGossip(FutureVersionGossip, QueueingGossip):
    """Emulates a future version on a host with a modelled CPU."""
