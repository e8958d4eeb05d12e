"""Transports with real sockets on loopback, and foreign clients that connect to them."""

import os
import random
import resource
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress

import pytest
import zmq

from actors.gossip.edges.curve import CurveClient
from actors.gossip.edges.events import Connected, ConnectFailed, Event, Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.transport import Inbound, Transport
from scenarios.real.sysctls import RESET_SYSCTLS
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, new_secret, x25519_public
from smeg.util.schedule import act_until_settled
from tests.edges.curve_pairs import Wire
from tests.helpers.left_out import need_namespaces
from tests.helpers.nodes import GENEROUS

MESH = "abcdefgh234567"
QUICK = Limits(
    min_handshake=0.5, min_hello_reply_wait=1.0, min_backoff=0.02, max_backoff=0.2, max_backoff_if_accepted=0.2
)
HOST = "127.0.0.1"
_PORTS_PER_WORKER = 500
_FIRST_PORT = 12_000 + _PORTS_PER_WORKER * int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_PORTS = iter(range(_FIRST_PORT, _FIRST_PORT + _PORTS_PER_WORKER))


class Node:
    """A transport with its key, and all messages and events that came from it."""

    def __init__(self, limits: Limits = QUICK, address: str = "*", port: int = 0, curve: Secret | None = None) -> None:
        self.curve = curve or new_secret(os.urandom)
        self.key = x25519_public(self.curve)
        self.transport = Transport(self.curve, address, port, limits, random.Random(1))
        self.messages: list[Inbound] = []
        self.events: list[Event] = []
        self.deadline: float | None = None
        """As of the last step."""

    def at(self, host: str = HOST) -> Endpoint:
        return Endpoint(host, self.transport.port)

    def dial(self, other: Node, host: str = HOST) -> None:
        self.transport.dial(other.key, (other.at(host),), time.monotonic())

    def count(self, name: str) -> int:
        return self.transport.counters().get(name, 0)

    def events_of(self, kind: type[Event]) -> list[Event]:
        return [event for event in self.events if isinstance(event, kind)]

    def reasons(self) -> set[Reason]:
        return {event.reason for event in self.events if isinstance(event, ConnectFailed)}

    def refusals(self) -> list[Endpoint]:
        return [
            each.endpoint for each in self.events if isinstance(each, ConnectFailed) and each.reason is Reason.REFUSED
        ]

    def step(self, now: float | None = None) -> None:
        now = now or time.monotonic()
        batch = self.transport.receive(now)
        self.messages += batch.messages
        self.events += batch.events
        events, self.deadline = act_until_settled(self.transport.act, now)
        self.events += events


def until(condition: Callable[[], object], *nodes: Node, seconds: float = GENEROUS) -> bool:
    """Run the nodes until `condition` holds. Returns whether it held in time."""
    deadline = time.monotonic() + seconds
    poller = zmq.Poller()
    for node in nodes:
        poller.register(node.transport.descriptor(), zmq.POLLIN)
    while True:
        for node in nodes:
            node.step()
        if condition():
            return True
        if time.monotonic() > deadline:
            return False
        poller.poll(10)


class Outside:
    """Makes nodes and foreign clients, and closes all of them."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._foreign: list[zmq.Socket[bytes]] = []
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        stack.callback(self.context.destroy, linger=0)

    def node(self, limits: Limits = QUICK, address: str = "*", port: int = 0, curve: Secret | None = None) -> Node:
        node = Node(limits, address, port, curve)
        self._stack.callback(node.transport.close)
        return node

    def pair(self, limits: Limits = QUICK) -> tuple[Node, Node]:
        """Two members of one mesh. The second is connected to the first."""
        server, client = self.node(limits), self.node(limits)
        for node in (server, client):
            node.transport.admit(frozenset({server.key, client.key}))
        client.dial(server)
        assert until(lambda: client.events_of(Connected), server, client)
        return server, client

    def foreign(self) -> zmq.Socket[bytes]:
        """A DEALER socket without any key."""
        dealer = self.context.socket(zmq.DEALER)
        dealer.linger = 0
        self._foreign.append(dealer)
        return dealer

    def dealer(self, server: Node, curve: Secret | None = None, claim: bytes = b"") -> zmq.Socket[bytes]:
        """A client that is no `Transport`. It can have any key, and chooses its own routing ID."""
        curve = curve or new_secret(os.urandom)
        dealer = self.foreign()
        dealer.setsockopt(zmq.HANDSHAKE_IVL, 500)
        dealer.setsockopt(zmq.CURVE_SECRETKEY, curve.reveal())
        dealer.setsockopt(zmq.CURVE_PUBLICKEY, x25519_public(curve))
        dealer.setsockopt(zmq.CURVE_SERVERKEY, server.key)
        if claim:
            dealer.setsockopt(zmq.ROUTING_ID, claim)
        dealer.connect(f"tcp://{server.at()}")
        return dealer

    def member(self, server: Node, claim: bytes = b"") -> zmq.Socket[bytes]:
        """A foreign client whose key is admitted, in addition to those in `self.members`."""
        curve = new_secret(os.urandom)
        self.members = getattr(self, "members", frozenset[bytes]()) | {x25519_public(curve)}
        server.transport.admit(self.members)
        return self.dealer(server, curve, claim)

    def tcp(self, server: Node, source: str = HOST) -> socket.socket:
        place = HOST, server.transport.port
        return self._stack.enter_context(closing(socket.create_connection(place, 5, (source, 0))))

    def wire(self, server: Node, curve: Secret | None = None, source: str = HOST) -> Wire:
        """A client that has finished the handshake, and can send any frames."""
        wire = Wire(self.tcp(server, source), CurveClient(curve or new_secret(os.urandom), server.key))
        assert until(wire.is_ready, server)
        return wire

    def black_hole(self) -> int:
        """A port on which the kernel does not answer at all, because the queue of connections is full."""
        listener = self._stack.enter_context(closing(socket.socket()))
        listener.bind((HOST, 0))
        fill(listener, self._stack)
        return int(listener.getsockname()[1])

    def silent_port(self) -> int:
        """A port on which the kernel accepts connections, and nothing is ever sent."""
        listener = self._stack.enter_context(closing(socket.socket()))
        listener.bind((HOST, 0))
        listener.listen()
        return int(listener.getsockname()[1])


def fill(listener: socket.socket, stack: ExitStack) -> None:
    """Fill the queue of connections of a bound socket, so that the kernel answers no more. If the queue never fills up,
    skip the test."""
    listener.listen(0)
    for _ in range(16):
        filler = stack.enter_context(closing(socket.socket()))
        filler.settimeout(0.3)
        try:
            filler.connect(listener.getsockname())
        except TimeoutError:
            return
    pytest.skip("this kernel answers beyond a full queue")


def free_port() -> int:
    """A port on which nothing listens. It stays free: the kernel does not hand it out, and no other worker takes it."""
    for port in _PORTS:
        with suppress(OSError), socket.create_server((HOST, port)):
            return port
    raise AssertionError("this worker has used all of its ports")


def in_namespace(setup: str) -> list[str]:
    """The start of a command line that runs in a new network namespace, after the shell command `setup`."""
    unshare = ["unshare", "--net", "--map-root-user"]
    need_namespaces(*unshare[1:])
    return [*unshare, "sh", "-c", f'{RESET_SYSCTLS}{setup} && exec "$@"', "sh"]


def resident() -> int:
    """Bytes of memory that this process uses."""
    with open("/proc/self/statm") as statm:
        return int(statm.read().split()[1]) * resource.getpagesize()


def server_address(server: Node) -> tuple[str, int]:
    return HOST, server.transport.port


def drained(client: socket.socket) -> bool:
    """Whether the other end closes or resets the connection."""
    try:
        while client.recv(4096):
            pass
    except TimeoutError:
        return False
    except OSError:
        return True
    return True
