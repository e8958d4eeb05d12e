"""An observer and a peer that it watches, each with a real transport."""

import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import zmq

from actors.gossip.actor import GossipActor
from actors.gossip.edges.limits import Limits
from actors.runtime.threads import ThreadedRuntime
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord
from smeg.model.membership.members import Members
from smeg.model.membership.startup import Keys
from tests.edges.transports import HOST, fill
from tests.helpers.builders import MadeMesh, Node, NodeStore
from tests.helpers.nodes import GENEROUS

LIMITS = Limits(min_handshake=0.5, min_hello_reply_wait=1.0, connect_timeout=3.0, min_backoff=0.05, max_backoff=2.0)
"""`connect` is long because the machine may stall this process. With a shorter limit, a host that refuses connections
could then seem silent."""
HOME = MadeMesh("home")
OBSERVER = HOME.founder("observer")
PEER = HOME.founder("peer")
DAEMON = """
import random, sys, time
import zmq
from smeg.documents.endpoints import Endpoint
from actors.gossip.edges.limits import Limits
from smeg.util.schedule import Schedule
from actors.gossip.edges.transport import Transport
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
    store = NodeStore(mesh.id)
    for node, endpoints in endpoints_of.items():
        record = node.record(1, OwnRecord(node.label, endpoints))
        store.take([*node.certificates, record.raw])
    return m.MembersChanged(mesh.id, Members.of(store.members))


class Observer:
    """The Gossip actor of one node, and everything that it has sent. The test runs it step by step."""

    def __init__(self, endpoints_of: dict[Node, tuple[Endpoint, ...]], limits: Limits = LIMITS) -> None:
        runtime = ThreadedRuntime()
        keys = Keys(OBSERVER.identity, OBSERVER.curve)
        self.actor = GossipActor(runtime, keys, HOST, 0, limits)
        self.clock = time.monotonic
        self.sent: list[object] = list(self.actor.begin(self.clock()))
        self.handle(members(HOME, {OBSERVER: (), **endpoints_of}))

    @property
    def port(self) -> int:
        return self.actor.transport.port

    def handle(self, message: object) -> None:
        self.sent += self.actor.handle(message, self.clock())
        self.sent += self.actor.settle(self.clock())

    def stop_clock(self) -> None:
        """From now on no timeout of the actor runs out, however long the machine takes to start a process."""
        now = self.clock()
        self.clock = lambda: now

    def watch(self, *nodes: Node) -> None:
        self.handle(m.MonitoredMembers(nodes[0].mesh, tuple(node.key for node in nodes)))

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
    def evidence(self) -> list[object]:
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


def at(port: int) -> tuple[Endpoint, ...]:
    return (Endpoint(HOST, port),)


REFUSED, SILENT = m.LinkRefused(HOME.id, PEER.key), m.LinkSilent(HOME.id, PEER.key)
