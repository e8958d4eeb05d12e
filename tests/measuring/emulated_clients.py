"""A program that emulates thousands of clients of one peer. `crowd.py` writes its files, and starts it.

Each client has a TCP connection of its own, and asks as much of the peer as a real client. A client

- sends heartbeats, as datagrams if the peer offers that, and returns to the connection after three pings;
- offers the peer to send datagrams, too;
- pings the peer when its heartbeat is late, and obeys the stall that the peer reports;
- answers an epoch unless the peer has answered for it, and asks for missing answers;
- shows the old digests in its heartbeats until news has reached it, and refutes reports of its own death;
- begins a repair when the peer's digests keep differing from its own;
- opens a repair round about once a minute, and answers the peer's repairs;
- asks for all documents if it is a newcomer.

The clients have no WireGuard, and a client that has missed some news catches up with the next news.
"""

import heapq
import time
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from math import inf
from pathlib import Path
from random import Random

import msgspec
import zmq

from actors.gossip.edges.descriptors import local_address
from actors.gossip.edges.frames import HELLO_ANSWER, HELLO_FRAMES
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg.crdt.clocks import time_payload
from smeg.crdt.range_digest import EMPTY
from smeg.documents.keys import NodeKey, Secret, x25519_public
from smeg.edges.system.zmq_monitor import monitor_events, open_monitor
from smeg.messages import Channel
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, chunks, pack, unpack
from tests.measuring.emulated_heartbeats import EmulatedHeartbeats
from tests.measuring.shared_knowledge import SharedKnowledge

CAST, ORDERS, CONNECTED = "cast", "orders", "connected"
"""The files with `Cast` and `Orders`, and the file in which this program counts the living clients that the peer has
let in. That file appears when the program has verified the documents."""
DIALS_PER_STEP = 50
"""If all clients dialled in one step, the hellos of the first clients would be late."""
STEP_SECONDS = 0.05
STEPS_PER_BEAT, STEPS_PER_REPORT = 20, 5
# These figures do not follow the product, so that measurements stay comparable.
SHORTEST_TIMEOUT, LONGEST_TIMEOUT, STALL_FACTOR = 3.0, 12.0, 1.5
FIRST_PING_AHEAD, PING_INTERVAL = 0.25, 0.35
PINGS_UNTIL_FALLBACK, PING_GAP = 3, 2.5
PAUSE_SHARE, LONGEST_PAUSE = 1 / 3, 5.0
MISMATCH_PATIENCE, MISMATCH_INTERVAL = 0.9, 5.0
FETCH_AFTER = (0.8, 1.4)
REPAIR_INTERVAL, IDLE_FACTOR, INTRODUCTION_INTERVAL = 10.0, 6, 2.0

_BEAT, _PING, _PONG = PayloadKind.BEAT.value, PayloadKind.PING.value, PayloadKind.PONG.value
_HEARTBEAT, _MEMBERSHIP, _JOIN = Channel.HEARTBEAT.value, Channel.MEMBERSHIP.value, Channel.JOIN.value
_MORE, _NO_WAIT = int(zmq.SNDMORE), int(zmq.NOBLOCK)


class Role(msgspec.Struct):
    """One client."""

    source: str
    key: bytes
    curve: bytes
    """The secret CURVE key."""
    introduction: bytes | None
    """The first message of a newcomer. None for a client that is a member already."""


class Cast(msgspec.Struct):
    mesh: str
    peer_address: tuple[str, int]
    peer_key: bytes
    peer_curve: bytes
    documents: list[bytes]
    roles: list[Role]


class Orders(msgspec.Struct):
    playing: int = 0
    """The first so many clients connect."""
    silent: int = 0
    """The first so many clients send nothing."""


@dataclass(slots=True)
class _Client:
    number: int
    routing_id: bytes
    key: NodeKey
    introduction: bytes | None
    """A newcomer sends this until it gets the documents."""
    root: bytes
    states: int = 0
    epoch: int = 0
    informed_epoch: int = 0
    """The last epoch whose answers the client has got."""
    is_connected: bool = False
    """Whether the peer has answered the hello on the present connection."""
    is_silent: bool = False
    timeout: float = SHORTEST_TIMEOUT
    heard_at: float = 0.0
    ping_at: float = inf
    repair_at: float = inf
    """`inf` while the digests of the peer are the same as those of the client."""
    pings: int = 0
    pinged_at: float = 0.0
    """`pings` counts the peer's pings in a row, and `pinged_at` is the time of the last ping."""


class EmulatedClients:
    def __init__(self, cast: Cast) -> None:
        self._cast = cast
        self._mesh_frame = cast.mesh.encode()
        self._known = SharedKnowledge(cast.mesh, NodeKey(cast.peer_key), cast.documents)
        self._random = Random(1)
        self._router = zmq.Context().socket(zmq.ROUTER)
        self._router.curve_serverkey = cast.peer_curve
        self._router.reconnect_ivl, self._router.reconnect_ivl_max = 200, 2000
        events = zmq.EVENT_CONNECTED | zmq.EVENT_DISCONNECTED
        self._monitor = open_monitor(self._router.context, self._router, "clients", events)
        self._datagrams = EmulatedHeartbeats(cast.mesh, cast.peer_address)
        self._clients: list[_Client] = []
        self._by_address: dict[str, _Client] = {}
        self._by_descriptor: dict[int, _Client] = {}
        self._timers: list[tuple[float, int, Callable[[_Client], None], _Client]] = []
        self._timer_numbers = count()
        self._now = self._began_at = time.monotonic()

    def run(self) -> None:
        """Runs until the world of this host ends."""
        planned = time.monotonic()
        for step in count():
            self._now = time.monotonic()
            self._follow_orders()
            self._follow_connections()
            has_read_all = self._read_connections()
            self._read_datagrams()
            # A real client reads its few messages at once, so waiting messages must not count as the peer's silence.
            if has_read_all:
                self._ping_late_peer()
            for client in self._clients[step % STEPS_PER_BEAT :: STEPS_PER_BEAT]:
                self._send_beat(client)
            while self._timers and self._timers[0][0] <= self._now:
                _, _, action, client = heapq.heappop(self._timers)
                action(client)
            if step % STEPS_PER_REPORT == 0:
                self._report_connections()
            # Late steps are made up for, so that a busy machine does not slow the heartbeats.
            planned = max(planned + STEP_SECONDS, time.monotonic() - STEP_SECONDS * STEPS_PER_BEAT)
            time.sleep(max(0.0, planned - time.monotonic()))

    def _after(self, seconds: float, action: Callable[[_Client], None], client: _Client) -> None:
        heapq.heappush(self._timers, (self._now + seconds, next(self._timer_numbers), action, client))

    # Connections.

    def _follow_orders(self) -> None:
        orders = msgspec.msgpack.decode(Path(ORDERS).read_bytes(), type=Orders)
        for role in self._cast.roles[len(self._clients) : orders.playing][:DIALS_PER_STEP]:
            self._connect(role)
        for client in self._clients[: orders.silent]:
            client.is_silent = True

    def _connect(self, role: Role) -> None:
        number = len(self._clients)
        client = _Client(number, b"%d" % number, NodeKey(role.key), role.introduction, self._known.root)
        self._router.curve_secretkey, self._router.curve_publickey = role.curve, x25519_public(Secret(role.curve))
        self._router.connect_routing_id = client.routing_id
        self._router.connect("tcp://{}:0;{}:{}".format(role.source, *self._cast.peer_address))
        self._by_address[role.source] = client
        self._clients.append(client)
        self._after(self._random.uniform(0, REPAIR_INTERVAL), self._begin_repair_round, client)
        self._introduce_newcomer(client)

    def _follow_connections(self) -> None:
        for event in monitor_events(self._monitor, len(self._clients)):
            if client := self._by_descriptor.pop(event.value, None):
                client.is_connected = False
                self._datagrams.forget_offer(client.number)
            if event.kind == zmq.EVENT_CONNECTED and (client := self._by_address.get(local_address(event.value))):
                self._by_descriptor[event.value] = client
                self._router.send_multipart([client.routing_id, *HELLO_FRAMES])

    def _report_connections(self) -> None:
        draft = Path(f"{CONNECTED}.draft")
        draft.write_text(str(sum(client.is_connected and not client.is_silent for client in self._clients)))
        draft.replace(CONNECTED)

    def _read_connections(self) -> bool:
        """Returns whether no message is left."""
        receive = self._router.recv
        for _ in range(4 * len(self._clients)):
            try:
                client = self._clients[int(receive(_NO_WAIT))]
            except zmq.Again:
                return True
            _, channel, payload = receive(), receive(), receive()
            if channel == _HEARTBEAT:
                self._receive_liveness(client, payload)
            elif channel == _MEMBERSHIP:
                self._receive_membership(client, payload)
            elif channel == HELLO_ANSWER:
                client.is_connected = True
                self._heard(client)
        return False

    def _send(self, client: _Client, payload: bytes, channel: bytes = _HEARTBEAT) -> None:
        if client.is_connected and not client.is_silent:
            send = self._router.send
            send(client.routing_id, _MORE)
            send(self._mesh_frame, _MORE)
            send(channel, _MORE)
            send(payload)

    # Heartbeats and pings.

    def _receive_liveness(self, client: _Client, payload: bytes) -> None:
        match payload[:1]:
            case PayloadKind.BEAT:
                self._receive_beat(client, HeartbeatMessage.unpack(payload))
                for offer in self._datagrams.offer(client.number, self._now):
                    self._send(client, offer)
            case PayloadKind.PONG:
                self._heard(client)
            case PayloadKind.PING:
                self._answer_ping(client)
            case PayloadKind.UDP_HEARTBEAT_OFFER:
                self._datagrams.accept_offer(client.number, *unpack(payload)[1])
            case PayloadKind.REFRESH:
                self._receive_answers(client, payload)
            case PayloadKind.STATE_UPDATES:
                self._receive_updates(client, payload)

    def _read_datagrams(self) -> None:
        for number, beat, acknowledgement in self._datagrams.receive():
            self._receive_beat(self._clients[number], HeartbeatMessage.unpack(beat))
            if acknowledgement is not None:
                self._send(self._clients[number], acknowledgement)

    def _receive_beat(self, client: _Client, beat: HeartbeatMessage) -> None:
        client.timeout = min(LONGEST_TIMEOUT, max(SHORTEST_TIMEOUT, STALL_FACTOR * beat.lag))
        self._heard(client)
        self._enter(client, beat.epoch)
        self._compare_digests(client, beat)

    def _compare_digests(self, client: _Client, beat: HeartbeatMessage) -> None:
        if (beat.root, beat.states) == (client.root, client.states):
            client.repair_at = inf
        elif client.repair_at == inf:
            client.repair_at = self._now + MISMATCH_PATIENCE + min(beat.lag, LONGEST_TIMEOUT)
        elif self._now >= client.repair_at:
            client.repair_at = self._now + MISMATCH_INTERVAL
            if beat.root != client.root:
                self._send(client, pack(PayloadKind.ROOT_DIGEST, [client.root]), _MEMBERSHIP)
            if beat.states != client.states:
                reports = (report.raw for report in self._known.states.failure_reports.values())
                for payload in chunks(PayloadKind.STATE_UPDATES, reports):
                    self._send(client, payload)
                self._send_answers(client)

    def _heard(self, client: _Client) -> None:
        client.heard_at, client.ping_at = self._now, self._now + client.timeout / 2 - FIRST_PING_AHEAD

    def _ping_late_peer(self) -> None:
        now = self._now
        for client in [client for client in self._clients if client.ping_at <= now]:
            silence = now - client.heard_at
            pause = min(PAUSE_SHARE * silence, LONGEST_PAUSE) if silence > SHORTEST_TIMEOUT else PING_INTERVAL
            client.ping_at = now + pause
            if client.introduction is None:
                self._send(client, _PING)

    def _answer_ping(self, client: _Client) -> None:
        client.pings = client.pings + 1 if self._now < client.pinged_at + PING_GAP else 1
        client.pinged_at = self._now
        if client.pings >= PINGS_UNTIL_FALLBACK:
            self._datagrams.forget_offer(client.number)
        self._send(client, _PONG)

    def _send_beat(self, client: _Client) -> None:
        if client.is_silent or client.introduction is not None:
            return
        beat = HeartbeatMessage(client.epoch, client.root, client.states, 0.0).pack(_BEAT)
        if not self._datagrams.send(client.number, beat):
            self._send(client, beat)

    # Epochs and deaths.

    def _enter(self, client: _Client, epoch: int) -> None:
        if epoch <= client.epoch:
            return
        client.epoch = epoch
        self._known.enter(epoch)
        for seconds in FETCH_AFTER:
            self._after(seconds, self._fetch_answers, client)

    def _send_answers(self, client: _Client) -> None:
        # A client must not answer an epoch that has only reached other clients.
        if client.epoch == self._known.refresh.epoch:
            self._send(client, self._known.answers())

    def _fetch_answers(self, client: _Client) -> None:
        is_missing = client.informed_epoch < client.epoch - 1 or self._known.are_answers_missing()
        if is_missing and client.epoch == self._known.refresh.epoch:
            self._send(client, self._known.refresh.request())

    def _receive_answers(self, client: _Client, payload: bytes) -> None:
        epoch, has_earlier_answers, listed = self._known.read_answers(payload)
        is_announcement = epoch > client.epoch and not has_earlier_answers
        self._enter(client, epoch)
        if client.key not in listed:
            self._send_answers(client)
        if not is_announcement:
            client.states = self._known.states.digest
            client.informed_epoch = max(client.informed_epoch, epoch)

    def _receive_updates(self, client: _Client, payload: bytes) -> None:
        report = self._known.read_updates(payload).get(client.key)
        client.states = self._known.states.digest
        if report is not None and report.state is not MemberState.ALIVE:
            alive = StateUpdate(client.key, report.incarnation + 1, max(client.epoch, report.epoch), MemberState.ALIVE)
            self._send(client, pack(PayloadKind.STATE_UPDATES, [alive.raw]))

    # Documents.

    def _receive_membership(self, client: _Client, payload: bytes) -> None:
        match payload[:1]:
            case PayloadKind.CLOCK | PayloadKind.TAKEN_HOST_NUMBERS:
                return
            case PayloadKind.DOCUMENTS:
                self._known.read_documents(payload)
            case PayloadKind.STATE_PART:
                if client.introduction is not None:
                    self._known.read_documents(PayloadKind.DOCUMENTS.value + client.introduction[1:])
                    client.introduction = None
            case PayloadKind.ROOT_DIGEST if unpack(payload)[1] == [client.root]:
                return
            case PayloadKind.ROOT_DIGEST:
                # The shared documents may be newer than this client's. So the repair is made to go on in any case.
                self._answer_repair(client, PayloadKind.ROOT_DIGEST, [EMPTY])
            case _:
                self._answer_repair(client, *unpack(payload))
        client.root = self._known.root

    def _answer_repair(self, client: _Client, kind: PayloadKind, items: list[bytes]) -> None:
        for answer in self._known.store.repair.answer(kind, items):
            self._send(client, answer, _MEMBERSHIP)

    def _introduce_newcomer(self, client: _Client) -> None:
        if client.introduction is not None:
            self._send(client, client.introduction, _JOIN)
            self._after(INTRODUCTION_INTERVAL, self._introduce_newcomer, client)

    def _begin_repair_round(self, client: _Client) -> None:
        self._after(REPAIR_INTERVAL * self._random.uniform(0.75, 1.25), self._begin_repair_round, client)
        is_idle = self._now > self._began_at + REPAIR_INTERVAL
        if client.introduction is not None or (is_idle and self._random.randrange(IDLE_FACTOR)):
            return
        self._send(client, pack(PayloadKind.ROOT_DIGEST, [client.root]), _MEMBERSHIP)
        self._send(client, time_payload(int(time.time())), _MEMBERSHIP)


def main() -> None:
    EmulatedClients(msgspec.msgpack.decode(Path(CAST).read_bytes(), type=Cast)).run()


if __name__ == "__main__":
    main()
