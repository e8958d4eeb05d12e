"""Forwards DNS queries to upstream servers, without blocking.

Servers are tried in order: the next one after an error, or after `FAILOVER_DELAY` without a response. A late response
still counts. A server that timed out is demoted to the end of the order for a while.

Each attempt has its own socket, with a random port and query id (RFC 5452), and uses the client's transport: after a
truncated response, the client itself retries over TCP. Sockets normally have no fwmark, so queries go through the exit
node if this host uses one. Queries for the exit node or for split DNS servers are bound to the mesh interface.
"""

import os
import secrets
import select
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address

import dns.exception
import dns.rcode
from dns.message import Message, from_wire
from msgspec import Struct, field

from actors.dns.forwarding import ToSplitDns
from actors.dns.split_dns_health import SplitDnsHealth, Suspect
from smeg.dns.dns_messages import rcode_of
from smeg.edges.dns.nameservers import PORT, Server
from smeg.edges.netlink.route_lookup import look_up
from smeg.model.host_setup.kernel_routing import Packet
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.model.settings.dns_records import DnsServer
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from smeg.util.schedule import Schedule

FAILOVER_DELAY = 1.0
"""Seconds without a response until the next server is also tried."""
QUERY_TIMEOUT = 4.5
"""In seconds; extended until each server has been tried. It is below the C library's timeout of 5 s."""
DEMOTION_TIME = 30.0
"""Seconds for which an unresponsive server is tried last, unless it responds in the meantime."""
MAX_SERVERS_PER_QUERY = 8
MAX_ATTEMPTS = 3
"""Concurrent sockets per query. Beyond this, the oldest is closed."""
_MAX_MESSAGE = 65535
_EXIT_SERVERS = [(str(address), PORT) for address in EXIT_DNS_IPS]
_FAILURE_RCODES = (dns.rcode.SERVFAIL, dns.rcode.NOTIMP, dns.rcode.REFUSED)

OnAnswer = Callable[[bytes | None], None]
"""Receives the response, whose id differs from the query's, or None if no server responded."""


class _Request(Struct, frozen=True):
    query: Message
    raw: bytes
    tcp: bool
    done: OnAnswer


class _Destination(Struct, frozen=True):
    server: Server
    interface: str | None = None
    mark: int = 0
    prefers_routing: bool = False
    """Whether the socket is bound to `interface` only if routing would choose another one."""


class _Lookup(Struct, eq=False):
    """One client's query, from its arrival until `request.done` is called."""

    request: _Request
    untried: list[_Destination]
    started_at: float
    deadline: float = 0.0
    """When to try the next server or, after the last one, to give up."""
    attempts: list[_Attempt] = field(default_factory=list)
    failure: bytes | None = None
    """The last response with an rcode in `_FAILURE_RCODES`. It is returned if no better one arrives."""


class _Attempt(Struct, eq=False):
    """A lookup's exchange with one server. `unsent` and `unread` are buffers that only TCP needs."""

    lookup: _Lookup
    server: Server
    socket: socket.socket
    id: bytes
    unsent: bytes
    unread: bytes = b""


class DnsForwarder:
    """Runs concurrent queries, whose number (`pending`) the caller must limit. `resolvers`: the default servers."""

    def __init__(self, resolvers: Callable[[], Sequence[Server]]) -> None:
        self._resolvers = resolvers
        self._lookups: set[_Lookup] = set()
        self._by_descriptor: dict[int, _Attempt] = {}
        self._demoted_until: dict[Server, float] = {}
        self._epoll = select.epoll()
        self.split_dns_health = SplitDnsHealth()

    @property
    def descriptor(self) -> int:
        """Readable when `receive` has something to do."""
        return self._epoll.fileno()

    @property
    def pending(self) -> int:
        return len(self._lookups)

    def ask(self, query: Message, raw: bytes, tcp: bool, done: OnAnswer, now: float, exit_interface: str = "") -> None:
        """Forward a query (`raw` is its wire form) to the default servers or, with `exit_interface`, only to the exit
        node behind it. `done` is called once, possibly before this returns."""
        if exit_interface:
            destinations = [_Destination(server, exit_interface, EXIT_MARK) for server in _EXIT_SERVERS]
        else:
            destinations = [_Destination(server) for server in self._resolvers()[:MAX_SERVERS_PER_QUERY]]
        self._begin(_Request(query, raw, tcp, done), destinations, now)

    def ask_via_interfaces(
        self, links: Mapping[Server, str | None], query: Message, raw: bytes, tcp: bool, done: OnAnswer, now: float
    ) -> None:
        """Forward a query to several servers. `links` maps each to the interface by which to ask it, or to None."""
        destinations = [_Destination(server, interface, prefers_routing=True) for server, interface in links.items()]
        self._begin(_Request(query, raw, tcp, done), destinations[:MAX_SERVERS_PER_QUERY], now)

    def ask_server(self, server: Server, query: Message, raw: bytes, tcp: bool, done: OnAnswer, now: float) -> None:
        self._begin(_Request(query, raw, tcp, done), [_Destination(server)], now)

    def ask_split_dns(
        self, route: ToSplitDns, raw: bytes, tcp: bool, done: Callable[[bytes], None], now: float
    ) -> None:
        """Forward a query to a split DNS domain's servers. `done` gets the rewritten response, or SERVFAIL."""

        def finish(response: bytes | None) -> None:
            for server in route.domain.servers:
                if self._is_unresponsive(route, server):
                    self.split_dns_health.query_unanswered(route, server, now)
            done(route.rewrite_answer(response, tcp))

        self._begin(_Request(route.query, raw, tcp, finish), _split_dns_destinations(route, route.domain.servers), now)

    def _probe_split_dns_server(self, suspect: Suspect, now: float) -> None:
        """Health-check a server that has left a query unanswered."""
        probe = suspect.probe()

        def record(response: bytes | None) -> None:
            has_failed = response is None and self._is_unresponsive(probe, suspect.server)
            self.split_dns_health.record_probe(suspect, has_failed)

        request = _Request(probe.query, probe.query.to_wire(), tcp=False, done=record)
        self._begin(request, _split_dns_destinations(probe, [suspect.server]), now)

    def _is_unresponsive(self, route: ToSplitDns, server: DnsServer) -> bool:
        """Whether all addresses of the server are demoted. False if it has none."""
        addresses = _addresses(route, server)
        return bool(addresses) and all(each in self._demoted_until for each in addresses)

    def _begin(self, request: _Request, destinations: Iterable[_Destination], now: float) -> None:
        self._demoted_until = {server: until for server, until in self._demoted_until.items() if until > now}
        demoted_last = sorted(destinations, key=lambda each: each.server in self._demoted_until)
        lookup = _Lookup(request, demoted_last, started_at=now)
        self._lookups.add(lookup)
        self._ask_next(lookup, now)

    def receive(self, now: float) -> None:
        """Send and read as much as is possible now."""
        # Resolve all descriptors first: finishing one attempt may start another that reuses a descriptor.
        ready = [self._by_descriptor[descriptor] for descriptor, _ in self._epoll.poll(0)]
        for attempt in ready:
            if attempt not in attempt.lookup.attempts:
                continue  # An earlier turn of this loop has closed it.
            try:
                response = self._exchange(attempt)
            except BlockingIOError:
                continue
            except OSError:
                self._demoted_until[attempt.server] = now + DEMOTION_TIME
                self._abandon_attempt(attempt, now)
            else:
                self._handle_response(attempt, response, now)

    def act(self, schedule: Schedule) -> None:
        """Fail over or time out the queries that are due, and start due health checks of split DNS servers."""
        overdue = [each for each in self._lookups if schedule.is_due(each.deadline)]
        for lookup in overdue:
            newest = lookup.attempts[-1]
            self._demoted_until[newest.server] = schedule.now + DEMOTION_TIME
            if lookup.untried:
                self._ask_next(lookup, schedule.now)
            else:
                self._finish(lookup, lookup.failure)
        for suspect in self.split_dns_health.take_due_probes(schedule):
            self._probe_split_dns_server(suspect, schedule.now)

    def close(self) -> None:
        for attempt in list(self._by_descriptor.values()):
            self._close(attempt)
        self._lookups.clear()
        self._epoll.close()

    def _ask_next(self, lookup: _Lookup, now: float) -> None:
        """Try the next server to which a query can be sent. Finishes the lookup if no attempt is left running."""
        while lookup.untried:
            with suppress(OSError):
                self._start_attempt(lookup, lookup.untried.pop(0))
                break
        if len(lookup.attempts) > MAX_ATTEMPTS:
            self._close(lookup.attempts[0])
        lookup.deadline = now + FAILOVER_DELAY
        if not lookup.untried:
            lookup.deadline = max(lookup.deadline, lookup.started_at + QUERY_TIMEOUT)
        if not lookup.attempts:
            self._finish(lookup, lookup.failure)

    def _start_attempt(self, lookup: _Lookup, destination: _Destination) -> None:
        """Open a socket to a server, and send the query (UDP) or begin to connect (TCP). Raises `OSError`."""
        tcp = lookup.request.tcp
        kind = socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM
        family, *_, address = socket.getaddrinfo(*destination.server, type=kind, flags=socket.AI_NUMERICHOST)[0]
        sock = socket.socket(family, kind | socket.SOCK_NONBLOCK)

        query_id = secrets.token_bytes(2)  # The id is the first two bytes of a DNS message.
        message = query_id + lookup.request.raw[2:]
        try:
            _set_egress(sock, destination)
            sock.connect(address)
            if not tcp:
                sock.send(message)
        except OSError as error:
            is_connecting = tcp and isinstance(error, BlockingIOError)
            if not is_connecting:
                sock.close()
                raise

        # Over TCP, a message follows its length in two bytes (RFC 1035, 4.2.2).
        unsent = len(message).to_bytes(2) + message if tcp else b""
        attempt = _Attempt(lookup, destination.server, sock, query_id, unsent)
        self._by_descriptor[sock.fileno()] = attempt
        lookup.attempts.append(attempt)
        self._epoll.register(sock, select.EPOLLOUT if tcp else select.EPOLLIN)

    def _exchange(self, attempt: _Attempt) -> bytes:
        """Advance the attempt's I/O, and return the next message. Raises `BlockingIOError` while it is incomplete, and
        another `OSError` on failure."""
        sock = attempt.socket
        if not attempt.lookup.request.tcp:
            return sock.recv(_MAX_MESSAGE)
        if attempt.unsent:
            sent = sock.send(attempt.unsent)
            attempt.unsent = attempt.unsent[sent:]
            self._epoll.modify(sock, select.EPOLLOUT if attempt.unsent else select.EPOLLIN)
            raise BlockingIOError
        data = sock.recv(_MAX_MESSAGE)
        if not data:
            raise ConnectionResetError
        attempt.unread += data
        end = 2 + int.from_bytes(attempt.unread[:2])
        if len(attempt.unread) < end:
            raise BlockingIOError
        return attempt.unread[2:end]

    def _handle_response(self, attempt: _Attempt, response: bytes, now: float) -> None:
        lookup = attempt.lookup
        rcode = _matching_rcode(lookup.request.query, response) if response[:2] == attempt.id else None
        if rcode is None:
            # Over UDP, ignore a mismatch: it may be spoofed, and the real response may still arrive.
            if lookup.request.tcp:
                self._abandon_attempt(attempt, now)
            return
        self._demoted_until.pop(attempt.server, None)
        if rcode in _FAILURE_RCODES:
            lookup.failure = response
            self._abandon_attempt(attempt, now)
        else:
            self._finish(lookup, response)

    def _abandon_attempt(self, attempt: _Attempt, now: float) -> None:
        """Close a failed attempt. Only the newest one causes a failover: an older one has its successor already."""
        lookup = attempt.lookup
        was_newest = attempt is lookup.attempts[-1]
        self._close(attempt)
        if was_newest:
            self._ask_next(lookup, now)

    def _finish(self, lookup: _Lookup, response: bytes | None) -> None:
        for attempt in list(lookup.attempts):
            self._close(attempt)
        self._lookups.remove(lookup)
        lookup.request.done(response)

    def _close(self, attempt: _Attempt) -> None:
        attempt.lookup.attempts.remove(attempt)
        del self._by_descriptor[attempt.socket.fileno()]
        # Closing alone does not unregister while a forked child still holds a copy of the descriptor.
        self._epoll.unregister(attempt.socket)
        attempt.socket.close()


def _set_egress(sock: socket.socket, destination: _Destination) -> None:
    """Set the interface and fwmark. Raises `OSError`."""
    if destination.interface and _needs_binding(destination):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, os.fsencode(destination.interface))
    if destination.mark:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, destination.mark)


def _needs_binding(destination: _Destination) -> bool:
    """With `prefers_routing`, the socket stays unbound if possible, so that exit routes apply. Raises `OSError`."""
    if not destination.prefers_routing:
        return True
    host_without_scope = destination.server[0].partition("%")[0]
    routed = look_up(Packet(ip_address(host_without_scope), port=0, mark=DIRECT_MARK))
    return routed.kind != "local" and routed.interface != destination.interface


def _split_dns_destinations(route: ToSplitDns, servers: Iterable[DnsServer]) -> Iterator[_Destination]:
    """Servers on this host or its links are asked outside the mesh. The fwmark bypasses any exit node."""
    for server in servers:
        interface = None if route.mesh.is_local(server.host) else route.mesh.interface
        yield from (_Destination(address, interface, DIRECT_MARK) for address in _addresses(route, server))


def _addresses(route: ToSplitDns, server: DnsServer) -> list[Server]:
    return [(str(address), server.port) for address in route.mesh.server_addresses(server.host)]


def is_conclusive(response: bytes | None) -> bool:
    """NXDOMAIN is conclusive. A timeout or a server failure is not."""
    return response is not None and rcode_of(response) not in _FAILURE_RCODES


def is_refused(response: bytes | None) -> bool:
    return response is not None and rcode_of(response) is dns.rcode.REFUSED


def _matching_rcode(query: Message, response: bytes) -> dns.rcode.Rcode | None:
    """None if `response` is malformed or is for another question. The id is not checked."""
    try:
        parsed = from_wire(query.id.to_bytes(2) + response[2:], question_only=True)
    except dns.exception.DNSException, ValueError:
        return None
    return parsed.rcode() if query.is_response(parsed) else None
