"""The conclusions that a node draws when the connection of a watched member ends, with real processes and sockets on
loopback."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import zmq

from actors.gossip import GossipActor
from actors.outbox import HELD_FOR
from actors.threads import ThreadedRuntime
from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord
from smeg.edges.gossip.events import AddressReported, Reason
from smeg.edges.gossip.routers import Limits
from smeg.local.settings import Keys
from smeg.model.members import Members
from tests.builders import MadeMesh, Node, NodeLedger
from tests.edges.transports import HOST, fill, free_port
from tests.nodes import GENEROUS

LIMITS = Limits(handshake=0.5, answer=1.0, connect=3.0, retry_first=0.05, retry_max=2.0)
"""`connect` is long because the machine may stall this process. With a shorter limit, a host that refuses connections
could then seem silent."""
HOME = MadeMesh("home")
OBSERVER = HOME.founder("observer")
PEER = HOME.founder("peer")

DAEMON = """
import random, sys, time
import zmq
from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.routers import Limits
from smeg.schedule import Schedule
from smeg.edges.gossip.transport import Transport
from smeg.documents.keys import Secret

curve, port, other, calls = sys.argv[1:]
transport = Transport(Secret(bytes.fromhex(curve)), "127.0.0.1", int(port), Limits(), random.Random(1))
transport.admit({bytes.fromhex(other)})
if int(calls):
    transport.dial(bytes.fromhex(other), (Endpoint("127.0.0.1", int(calls)),), time.monotonic())
while True:
    transport.pending() or zmq.zmq_poll([(transport.descriptor(), zmq.POLLIN)], 50)
    transport.receive(time.monotonic())
    transport.act(Schedule(time.monotonic()))
"""


def members(mesh: MadeMesh, endpoints_of: dict[Node, tuple[Endpoint, ...]]) -> m.MembersChanged:
    """The members of a mesh, each with the endpoints that its record names."""
    ledger = NodeLedger(mesh.id)
    for node, endpoints in endpoints_of.items():
        record = node.record(1, OwnRecord(node.label, endpoints))
        ledger.take([*node.certificates, record.raw])
    return m.MembersChanged(mesh.id, Members.of(ledger.members))


class Observer:
    """The Gossip actor of one node, and everything that it has sent. The test runs it step by step."""

    def __init__(self, endpoints_of: dict[Node, tuple[Endpoint, ...]], limits: Limits = LIMITS) -> None:
        runtime = ThreadedRuntime()
        keys = Keys(OBSERVER.identity, OBSERVER.curve)
        self.actor = GossipActor(runtime, keys, HOST, 0, limits)
        self.clock = time.monotonic
        self.sent: list[Message] = list(self.actor.begin(self.clock()))
        self.handle(members(HOME, {OBSERVER: (), **endpoints_of}))

    @property
    def port(self) -> int:
        return self.actor.transport.port

    def handle(self, message: Message) -> None:
        self.sent += self.actor.handle(message, self.clock())
        self.sent += self.actor.settle(self.clock())

    def stop_clock(self) -> None:
        """From now on no timeout of the actor runs out, however long the machine takes to start a process."""
        now = self.clock()
        self.clock = lambda: now

    def watch(self, *nodes: Node) -> None:
        self.handle(m.Watched(nodes[0].mesh, tuple(node.key for node in nodes)))

    def write_to(self, *nodes: Node) -> None:
        self.handle(m.Spread(HOME.id, m.Channel.HEARTBEAT, tuple(node.key for node in nodes), b"beat"))

    def dials(self, node: Node) -> bool:
        """Whether the observer connects to `node` when it has a message for it."""

        def connected() -> int:
            self.write_to(node)
            return self.count("connections-out")

        return self.until(connected)

    def reaches(self, node: Node) -> bool:
        return self.actor.transport.reaches(x25519_public(node.curve))

    def count(self, name: str) -> int:
        return self.actor.transport.counters().get(name, 0)

    @property
    def evidence(self) -> list[Message]:
        return [message for message in self.sent if isinstance(message, (m.LinkRefused, m.LinkSilent))]

    def failures(self, reason: str) -> int:
        return sum(isinstance(message, m.LinkFailed) and message.reason == reason for message in self.sent)

    def until(self, condition: Callable[[], object], seconds: float = GENEROUS) -> bool:
        """Run until `condition` holds. Returns whether it held in time."""
        deadline = time.monotonic() + seconds
        poller = zmq.Poller()
        poller.register(self.actor.transport.descriptor(), zmq.POLLIN)
        while not condition():
            if time.monotonic() > deadline:
                return False
            poller.poll(10)
            self.handle(m.Readable())
        return True


class Processes:
    """Starts observers and daemons, and ends all of them."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack

    def observer(self, endpoints_of: dict[Node, tuple[Endpoint, ...]], limits: Limits = LIMITS) -> Observer:
        observer = Observer(endpoints_of, limits)
        self._stack.callback(observer.actor.close)
        return observer

    def daemon(self, node: Node, port: int, calls: int = 0) -> subprocess.Popen[bytes]:
        """Start a process that listens as `node`. It also dials the observer at the port `calls`, unless that is 0."""
        other = x25519_public(OBSERVER.curve).hex()
        command = [sys.executable, "-c", DAEMON, node.curve.reveal().hex(), str(port), other, str(calls)]
        process = subprocess.Popen(command, cwd=Path(__file__).parents[2])
        self._stack.callback(self.kill, process)
        return process

    @staticmethod
    def kill(process: subprocess.Popen[bytes]) -> None:
        process.kill()
        process.wait(GENEROUS)

    def black_hole(self, port: int) -> None:
        """From now on, the kernel does not answer on this port at all, because the queue of connections is full."""
        listener = self._stack.enter_context(closing(socket.socket()))
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((HOST, port))
        fill(listener, self._stack)


@pytest.fixture
def processes() -> Iterator[Processes]:
    with ExitStack() as stack:
        yield Processes(stack)


@pytest.fixture
def port() -> int:
    return free_port()


def at(port: int) -> tuple[Endpoint, ...]:
    return (Endpoint(HOST, port),)


def reached(processes: Processes, port: int) -> tuple[Observer, subprocess.Popen[bytes]]:
    """An observer of PEER that has connected to PEER's daemon."""
    observer = processes.observer({PEER: at(port)})
    daemon = processes.daemon(PEER, port)
    observer.watch(PEER)
    assert observer.dials(PEER)
    observer.sent.clear()
    return observer, daemon


REFUSED, SILENT = m.LinkRefused(HOME.id, PEER.key), m.LinkSilent(HOME.id, PEER.key)


def test_a_stopped_process_is_no_evidence_and_one_that_goes_on_is_reached_again(
    processes: Processes, port: int
) -> None:
    observer, daemon = reached(processes, port)

    daemon.send_signal(signal.SIGSTOP)
    os.waitpid(daemon.pid, os.WUNTRACED)
    observer.actor.transport.addresses_lost({HOST}, time.monotonic())
    assert observer.until(lambda: observer.failures(Reason.HANDSHAKE_TIMEOUT) >= 2)
    assert observer.evidence == []
    daemon.send_signal(signal.SIGCONT)
    assert observer.until(lambda: observer.reaches(PEER))
    assert observer.evidence == []


def test_a_killed_daemon_is_refused_by_its_host_until_it_is_back(processes: Processes, port: int) -> None:
    observer, daemon = reached(processes, port)
    processes.kill(daemon)
    assert observer.until(lambda: len(observer.evidence) >= 3), "it is tried again and again"
    assert set(observer.evidence) == {REFUSED}

    processes.daemon(PEER, port)
    assert observer.until(lambda: observer.reaches(PEER))


def test_an_inbound_connection_is_watched_as_well(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.watch(PEER)
    daemon = processes.daemon(PEER, port, calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    assert observer.count("dialled") == 0

    daemon.kill()
    assert observer.until(lambda: observer.evidence)
    assert set(observer.evidence) == {REFUSED}


def test_one_that_ends_while_its_daemon_lives_is_dialled_and_no_evidence(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.watch(PEER)
    caller = processes.daemon(PEER, free_port(), calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    processes.daemon(PEER, port)
    assert observer.until(lambda: listens(port))

    caller.kill()
    assert observer.until(lambda: observer.count("connections-out"))
    assert observer.evidence == []


def listens(port: int) -> bool:
    with closing(socket.socket()) as probe:
        return probe.connect_ex((HOST, port)) == 0


def test_a_connection_that_this_node_closes_is_no_evidence(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)}, Limits(idle=0.3))
    daemon = processes.daemon(PEER, port)
    observer.watch(PEER)
    assert observer.dials(PEER)

    assert observer.until(lambda: observer.count("connections-out") == 0)
    processes.kill(daemon)
    assert not observer.until(lambda: observer.evidence or observer.count("dialled"), seconds=0.3)


def test_a_host_that_falls_silent_after_its_daemon_went_down_is_reported(processes: Processes, port: int) -> None:
    observer, daemon = reached(processes, port)
    processes.kill(daemon)
    assert observer.until(lambda: REFUSED in observer.evidence)

    processes.black_hole(port)
    observer.sent.clear()
    assert observer.until(lambda: SILENT in observer.evidence)


def test_a_held_message_is_sent_over_a_new_inbound_connection(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.stop_clock()
    observer.write_to(PEER)
    assert observer.count("messages-out") == 0

    processes.daemon(PEER, free_port(), calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    observer.write_to(PEER)
    assert observer.count("messages-out") == 2


def test_a_single_report_of_this_hosts_address_makes_it_dial_another_peer(processes: Processes, port: int) -> None:
    other = HOME.founder("other")
    observer = processes.observer({PEER: at(port), other: at(free_port())})
    processes.daemon(PEER, port)
    assert observer.dials(PEER)
    assert observer.count("dialled") == 1

    observer.sent += observer.actor._handle_events(
        (AddressReported(x25519_public(PEER.curve), bytes([192, 0, 2, 7])),), time.monotonic()
    )
    assert set(observer.actor.transport.dialled()) == {x25519_public(node.curve) for node in (PEER, other)}


def test_the_actor_asks_to_be_woken_for_each_attempt_and_each_held_message(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)}, Limits(connect=0.5))
    # All periodic timers start again at this time.
    actor, now = observer.actor, time.monotonic() + 100

    def wakes_after(message: Message, now: float) -> float | None:
        actor.handle(message, now)
        # libzmq's thread reports each step of an attempt, and the actor wants to read such an event at once.
        for _ in range(10):
            actor.settle(now)
            if actor.next_deadline() != now:
                break
        return actor.next_deadline()

    processes.black_hole(port)
    assert wakes_after(m.SendMember(HOME.id, m.Channel.HEARTBEAT, PEER.key, b"beat"), now) == now + 0.5
    wakeups = [now + 0.5]
    while wakeups[-1] < now + HELD_FOR:
        assert actor.outbox.unanswered == 0
        wakeups.append(wakes_after(m.Tick(), wakeups[-1]))
        assert wakeups[-1] > wakeups[-2]
    wakes_after(m.Tick(), wakeups[-1])
    assert (wakeups[-1], actor.outbox.unanswered) == (now + HELD_FOR, 1)


def test_timeouts_do_not_wait_for_an_empty_inbox(
    processes: Processes, port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    actor, now = processes.observer({PEER: at(port)}).actor, time.monotonic()
    processes.black_hole(port)
    monkeypatch.setattr(type(actor.address), "waiting", 1)
    actor.handle(m.SendMember(HOME.id, m.Channel.HEARTBEAT, PEER.key, b"beat"), now)
    for later in (0.1, 0.2, HELD_FOR + 0.3):
        actor.handle(m.Resolved(), now + later)
    assert actor.outbox.unanswered == 1
