"""The actor that answers the DNS queries of an exit's users.

1. The host's tables redirect what members send to port 53 of any address to `DNS_PORT`.
2. An `ExitDnsListener` at each mesh interface gets the queries there. It only moves bytes.
3. `smeg/names/exit_queries.py` answers some of them, and hides this host's other meshes.
4. The `DnsForwarder` asks the resolvers of this host for the rest.
"""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

import dns.message
from msgspec import Struct

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.allowance import TokenBucket, TokenBuckets
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key
from smeg.edges.serving.exit_dns import ExitDnsListener, ReceivedQuery
from smeg.edges.serving.tcp_server import Address
from smeg.edges.system.dns_forwarder import DnsForwarder
from smeg.edges.system.nameservers import Server, program_resolvers
from smeg.errors import Problem
from smeg.local.settings import Keys
from smeg.model.exits import DNS_PORT
from smeg.names.exit_queries import OtherMeshes, final_answer, other_meshes, read_query
from smeg.names.zone import Zone
from smeg.schedule import Schedule

CHECK_INTERVAL = 2.0
"""Seconds between two checks whether this actor listens at each interface."""
RATE, BURST = 2000.0, 4000.0
"""Queries per second that are answered, and in a row after a pause."""
RATE_OF_USER, BURST_OF_USER = 500.0, 1000.0
"""The same for one address."""
MAX_PENDING, MAX_PENDING_OF_USER = 512, 192
"""Queries that wait for a resolver: in all, and from one address. Any more get no answer."""
_MAX_USERS = 4096
"""Addresses whose rate is remembered."""


class _Served(Struct):
    """An interface at which this actor listens."""

    mesh: str
    listener: ExitDnsListener
    hidden: OtherMeshes | None = None
    """None if the meshes may have changed since the last query."""


class ExitDnsActor(Actor):
    kind = ActorKind.EXIT_DNS

    def __init__(
        self,
        runtime: Runtime,
        node: str,
        zone: str,
        port: int = DNS_PORT,
        resolvers: Callable[[], Sequence[Server]] = program_resolvers,
    ) -> None:
        """`node` is the id of this node, and `zone` that of the members' names."""
        super().__init__(runtime)
        self._node = node
        self._port = port
        self._zone = Zone((), runtime.wall, tuple(zone.split(".")))
        self._forwarder = DnsForwarder(resolvers)
        self._devices: dict[str, m.DeviceReady] = {}
        """By mesh id."""
        self._served: dict[int, _Served] = {}
        """By the index of the interface, which differs when the interface has been made again."""
        self._allowance = TokenBuckets(RATE_OF_USER, BURST_OF_USER, TokenBucket(RATE, BURST), _MAX_USERS)
        self._pending: Counter[Address] = Counter()
        self._check_at = 0.0

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.Readable():
                self._forwarder.receive(now)
                for served in self._served.values():
                    for received in served.listener.receive(now):
                        self._answer(received, served, now)
                return []
            case m.DeviceReady(mesh):
                self._devices[mesh] = message
                self._check_at = now
            case m.MeshStopped(mesh):
                self._devices.pop(mesh, None)
                self._check_at = now
        self._zone.update(message)
        for served in self._served.values():
            served.hidden = None
        return []

    def act(self, schedule: Schedule) -> Iterable[Message]:
        self._forwarder.act(schedule)
        for served in self._served.values():
            served.listener.act(schedule)
        if not schedule.is_due(self._check_at):
            return []
        self._check_at = schedule.now + CHECK_INTERVAL
        return [self._listen()]

    def close(self) -> None:
        self.address.watch(())
        self._forwarder.close()
        for served in self._served.values():
            served.listener.close()

    def _listen(self) -> m.ExitDnsServed:
        """Listen at the interfaces that exist now, and at no others."""
        wanted, problem = self._interfaces(), None
        self.address.watch(())
        for index in self._served.keys() - wanted.keys():
            self._served.pop(index).listener.close()
        for index in sorted(wanted.keys() - self._served.keys()):
            mesh, name = wanted[index]
            try:
                self._served[index] = _Served(mesh, ExitDnsListener(name, self._port))
            except OSError as error:
                problem = _cannot_listen(name, self._port, error)
        listeners = (served.listener.descriptor for served in self._served.values())
        self.address.watch((self._forwarder.descriptor, *listeners))
        return m.ExitDnsServed(frozenset(wanted[index][1] for index in self._served), problem)

    def _interfaces(self) -> dict[int, tuple[str, str]]:
        """The mesh id and the name of each interface, by its index. The Device actor reports a missing one."""
        found = {}
        for mesh, device in self._devices.items():
            for name in filter(None, (device.interface, device.former_interface)):
                with suppress(OSError):
                    found[socket.if_nametoindex(name)] = (mesh, name)
        return found

    def _answer(self, received: ReceivedQuery, served: _Served, now: float) -> None:
        client = received.client
        if not self._allowance.take(client.packed, now):
            received.reply(None)
            return
        hidden = served.hidden = served.hidden or other_meshes(self._zone, served.mesh)
        query = read_query(received.raw, hidden, self._node)
        if not isinstance(query, dns.message.Message):
            received.reply(query)
        elif self._forwarder.pending >= MAX_PENDING or self._pending[client] >= MAX_PENDING_OF_USER:
            received.reply(None)
        else:
            self._forward(received, query, hidden, now)

    def _forward(self, received: ReceivedQuery, query: dns.message.Message, hidden: OtherMeshes, now: float) -> None:
        def done(answer: bytes | None) -> None:
            self._pending[received.client] -= 1
            if not self._pending[received.client]:
                del self._pending[received.client]
            received.reply(final_answer(query, answer, hidden))

        self._pending[received.client] += 1
        self._forwarder.ask(query, received.raw, received.tcp, done, now)


def make_exit_dns(runtime: Runtime, keys: Keys, zone: str) -> ExitDnsActor:
    return ExitDnsActor(runtime, node_id(node_key(keys.identity)), zone)


def _cannot_listen(interface: str, port: int, error: OSError) -> Problem:
    message = f"this exit cannot answer DNS queries at port {port} of {interface}: {error.strerror}"
    return Problem("exit-dns-unusable", message, f"`ss -lntup 'sport = {port}'` shows which program has that port")
