"""Answers the DNS queries of this host's containers, if `containerDns` is configured.

1. nftables redirects to `DNS_LISTENER_PORT` what containers send to port 53 of the address `CONTAINER_DNS`.
2. A listener (the same class as on exit nodes) is bound to each container bridge, and to loopback for host networking.
3. `route_query` picks who answers: the mesh zone, a split DNS server, or an upstream server.
4. The upstream server is one of the host's resolvers (`ToResolvers`), or of those in the key `dnsUpstream`
   (`ToUpstream`). It is asked as by any other process, so the exit node and kill switch apply.
"""

import errno
import socket
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from actors.dns.container_mailbox import Inbox, Outbox
from actors.dns.container_names import ContainerZone
from actors.dns.edges.dns_forwarder import DnsForwarder, OnAnswer, is_conclusive, is_refused
from actors.dns.edges.dns_server import ReceivedQuery
from actors.dns.edges.exit_dns import ExitDnsListener, PendingQueries
from actors.dns.forwarding import ToResolvers, ToSplitDns, ToUpstream
from actors.dns.query_routing import Container, FromZone, Reply, route_query
from actors.dns.responder import Responder
from actors.dns.upstream_health import UpstreamHealth
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.dns.dns_messages import fresh_query, with_recursion_available
from smeg.edges.dns.nameservers import Server, libc_servers
from smeg.errors import Problem
from smeg.model.host_setup.firewall_openings import CONTAINER_DNS, DNS_LISTENER_PORT
from smeg.problems.names import CONTAINER_DNS_UNUSABLE, CONTAINERS_NO_RESOLVER
from smeg.util.rate_limits import TokenBucket, TokenBuckets
from smeg.util.schedule import Schedule

LISTEN_RETRY_SECONDS = 2.0
TOTAL_QUERIES_PER_SECOND = 4000.0
TOTAL_BURST = 8000.0
RATE_PER_CONTAINER = 2000.0
BURST_PER_CONTAINER = 4000.0
_QUERY_ID_BYTES = 2
_MAX_BUCKETS = 4096


class ContainerDnsActor(Actor[Inbox, Outbox]):
    kind = ActorKind.CONTAINER_DNS

    def __init__(
        self,
        runtime: Runtime,
        zone: str,
        upstream: Sequence[Server] = (),
        port: int = DNS_LISTENER_PORT,
        resolvers: Callable[[], Sequence[Server]] = libc_servers,
    ) -> None:
        super().__init__(runtime)
        self._upstream = upstream
        self._port = port
        self._zone = ContainerZone(tuple(zone.split(".")))
        self._responder = Responder(self._zone)

        self._resolvers = resolvers
        own_host = str(CONTAINER_DNS)
        self._forwarder = DnsForwarder(lambda: [(host, port) for host, port in resolvers() if host != own_host])
        self._resolver_health = UpstreamHealth()

        self._bridges = m.ContainerBridges({})
        self._listeners: dict[int, ExitDnsListener] = {}
        """By interface index, which changes when an interface is recreated."""
        self._listen_at: float | None = None
        """None at first: after a restart, the Host actor reports the bridges only once the meshes are known."""
        self._bind_problem: Problem | None = None

        total = TokenBucket(TOTAL_QUERIES_PER_SECOND, TOTAL_BURST)
        self._rate_limit = TokenBuckets(RATE_PER_CONTAINER, BURST_PER_CONTAINER, total, _MAX_BUCKETS)
        self._pending = PendingQueries()
        self._in_flight: dict[tuple[bytes, bool], list[OnAnswer]] = {}
        """The callbacks of each upstream query in flight, by the query without its id, and whether it is TCP."""

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        if isinstance(message, m.ZoneUpdate):
            self._zone.update(message)
        match message:
            case m.Ipv4Routed() | m.ShortNamesDecided():
                self._zone.update(message)
            case m.Readable():
                self._forwarder.receive(now)
                for listener in self._listeners.values():
                    for received in listener.receive(now):
                        self._answer(received, now)
            case m.ContainerBridges():
                self._bridges = message
                self._listen_at = now
            case m.SleptOrMoved():
                self._resolver_health.reset()
                self._forwarder.split_dns_health.reset()
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        if schedule.is_due(self._listen_at):
            self._listen()
            self._listen_at = None if self._bind_problem is None else schedule.now + LISTEN_RETRY_SECONDS
            schedule.wake_at(self._listen_at)
        for query in self._resolver_health.take_due_probes(schedule):
            self._ask(ToResolvers(query), fresh_query(query), tcp=False, done=lambda answer: None, now=schedule.now)
        self._forwarder.act(schedule)
        for listener in self._listeners.values():
            listener.act(schedule)
        return []

    def problems(self) -> Iterable[Problem]:
        yield from self._forwarder.split_dns_health.problems()
        if self._bind_problem is not None:
            yield self._bind_problem
        if self._resolver_health.is_down:
            servers = ", ".join(host for host, _ in self._resolvers())
            message = f"no DNS server of this host resolves the queries of containers: {servers}"
            yield CONTAINERS_NO_RESOLVER.problem(message, address=CONTAINER_DNS)

    def close(self) -> None:
        self._forwarder.close()
        for listener in self._listeners.values():
            listener.close()

    def _listen(self) -> None:
        wanted = {socket.if_nametoindex("lo"): "lo", **self._bridges.by_index}
        self.address.watch(())
        self._bind_problem = None
        for index in self._listeners.keys() - wanted.keys():
            self._listeners.pop(index).close()
        for index in sorted(wanted.keys() - self._listeners.keys()):
            try:
                self._listeners[index] = ExitDnsListener(wanted[index], self._port)
            except OSError as error:
                # A bridge may be gone again already.
                if error.errno != errno.ENODEV:
                    place = f"port {self._port} of {wanted[index]}"
                    message = f"the DNS queries of containers cannot be answered at {place}: {error.strerror}"
                    self._bind_problem = CONTAINER_DNS_UNUSABLE.problem(message, "port", port=self._port)
        self.address.watch((self._forwarder.descriptor, *(each.descriptor for each in self._listeners.values())))

    def _answer(self, received: ReceivedQuery, now: float) -> None:
        """Answer a query, forward it, or drop it by replying with None."""
        raw = received.raw
        tcp = received.tcp
        client = received.client
        reply = partial(self._pending.reply, received)
        if not self._rate_limit.take(client.packed, now):
            received.reply(None)
            return

        container = Container(self._zone, has_upstream=bool(self._upstream))
        choice = route_query(raw, container)
        match choice:
            case Reply(answer):
                received.reply(answer)
            case FromZone():
                received.reply(with_recursion_available(self._responder.answer(raw, tcp, now)))
            case _ if not self._pending.admit(received):
                received.reply(None)
            case ToSplitDns():
                self._forwarder.ask_split_dns(choice, raw, tcp, reply, now)
            case ToResolvers() | ToUpstream():
                self._ask(choice, raw, tcp, lambda answer: reply(choice.rewrite_answer(answer)), now)

    def _ask(self, to: ToResolvers | ToUpstream, raw: bytes, tcp: bool, done: OnAnswer, now: float) -> None:
        """Forward a query unless an equal one is in flight. This also breaks loops via a resolver in a container."""
        key = raw[_QUERY_ID_BYTES:], tcp

        def finish(answer: bytes | None) -> None:
            if isinstance(to, ToResolvers):
                answered_at = self.runtime.now()
                self._resolver_health.record(to.query, is_conclusive(answer), now, answered_at, is_refused(answer))
            for receiver in self._in_flight.pop(key):
                receiver(answer)

        if key in self._in_flight:
            self._in_flight[key].append(done)
            return
        self._in_flight[key] = [done]
        if isinstance(to, ToUpstream):
            # None means that a query is not bound to an interface.
            interface_by_server: dict[Server, str | None] = dict.fromkeys(self._upstream)
            self._forwarder.ask_via_interfaces(interface_by_server, to.query, raw, tcp, finish, now)
        else:
            self._forwarder.ask(to.query, raw, tcp, finish, now)
