"""Passes DNS queries on to the resolvers of this host, as a local program would ask them. It never waits.

The resolvers are asked in turn: the next one when the last has refused, has failed, or is silent for `FAILOVER_DELAY`.
A late answer still counts. A resolver that was silent is asked last for a while, so a dead one does not slow every
query.

Each attempt has a socket of its own, with a random port and a random id (RFC 5452). The sockets are not marked, so the
queries take an exit if this host uses one. A query goes on by the transport by which it came: a client that gets a
truncated answer asks again by TCP.

A query can also be put to the exit that this host uses, or to the DNS server of an office. Its socket is then bound to
the interface of the mesh, so it leaves by no other way.
"""

from __future__ import annotations

import os
import secrets
import select
import socket
from collections.abc import Callable, Collection, Mapping, Sequence
from ipaddress import ip_address

import dns.exception
import dns.message
import dns.rcode
from msgspec import Struct, field

from smeg.edges.dns.nameservers import PORT, Server
from smeg.edges.netlink.route_lookup import look_up
from smeg.model.host_setup.kernel_routing import Packet
from smeg.model.routes.exit_choice import ANY_DNS_SERVER
from smeg.model.settings.dns_records import DnsServer
from smeg.model.tunnels.interface import DIRECT_MARK, EXIT_MARK
from smeg.names.dns_messages import rcode_of
from smeg.names.forwarding import ToSplitDns
from smeg.names.split_dns_health import SplitDnsHealth, Suspect
from smeg.schedule import Schedule

FAILOVER_DELAY = 1.0
"""Seconds of silence after which the next resolver is asked, too."""
QUERY_TIMEOUT = 4.5
"""Seconds that a query waits for an answer, or longer until each resolver has had its turn. The C library of a client
waits for 5 s."""
DEMOTION_TIME = 30.0
"""Seconds for which a silent resolver is asked after the others, unless it answers meanwhile."""
MAX_RESOLVERS = 8
"""Resolvers that are asked for one query."""
MAX_ATTEMPTS = 3
"""Sockets of one query. One more closes the oldest."""
_MAX_MESSAGE = 65535
_OF_EXIT = [(str(address), PORT) for address in ANY_DNS_SERVER]
_FAILURES = (dns.rcode.SERVFAIL, dns.rcode.NOTIMP, dns.rcode.REFUSED)

OnAnswer = Callable[[bytes | None], None]
"""Takes the answer, which has another id than the query. None if no resolver has answered."""


class _Lookup(Struct, eq=False):
    query: dns.message.Message
    raw: bytes
    tcp: bool
    done: OnAnswer
    untried: list[Server]
    began_at: float
    interface: str = ""
    """The only interface by which the query may leave."""
    mark: int = 0
    links: Mapping[Server, str | None] = {}
    """The interface that leads to a server, unless an exit diverts the query."""
    nearby: Collection[Server] = ()
    """The servers that are asked without `interface`, because they are this host or its neighbours."""
    turn_ends_at: float = 0.0
    attempts: list[_Attempt] = field(default_factory=list)
    failure: bytes | None = None
    """The last answer with one of `_FAILURES`. It is passed on if no better one comes."""


class _Attempt(Struct, eq=False):
    lookup: _Lookup
    server: Server
    socket: socket.socket
    id: bytes
    unsent: bytes
    unread: bytes = b""


class DnsForwarder:
    """`resolvers` is called for each query. The caller limits the number of queries that are `pending`."""

    def __init__(self, resolvers: Callable[[], Sequence[Server]]) -> None:
        self._resolvers = resolvers
        self._lookups: set[_Lookup] = set()
        self._attempts: dict[int, _Attempt] = {}
        """By descriptor."""
        self._silent_until: dict[Server, float] = {}
        self._epoll = select.epoll()
        self.split_dns_health = SplitDnsHealth()

    @property
    def descriptor(self) -> int:
        """Readable when `receive` has something to do."""
        return self._epoll.fileno()

    @property
    def pending(self) -> int:
        return len(self._lookups)

    def ask(
        self, query: dns.message.Message, raw: bytes, tcp: bool, done: OnAnswer, now: float, exit_interface: str = ""
    ) -> None:
        """Send a query, whose bytes are `raw`. `done` is called once, perhaps before this returns. With an
        `exit_interface`, only the exit behind it is asked."""
        servers = _OF_EXIT if exit_interface else self._resolvers()[:MAX_RESOLVERS]
        in_turn = self._in_turn(servers, now)
        self._begin(_Lookup(query, raw, tcp, done, in_turn, now, exit_interface, EXIT_MARK if exit_interface else 0))

    def ask_by_links(
        self,
        links: Mapping[Server, str | None],
        query: dns.message.Message,
        raw: bytes,
        tcp: bool,
        done: OnAnswer,
        now: float,
    ) -> None:
        """Send a query to these servers in turn, each by its interface if it has any."""
        self._begin(_Lookup(query, raw, tcp, done, self._in_turn(list(links)[:MAX_RESOLVERS], now), now, links=links))

    def ask_server(
        self, server: Server, query: dns.message.Message, raw: bytes, tcp: bool, done: OnAnswer, now: float
    ) -> None:
        """Send a query to this server alone."""
        self._begin(_Lookup(query, raw, tcp, done, [server], now))

    def ask_split_dns(
        self, office: ToSplitDns, raw: bytes, tcp: bool, done: Callable[[bytes], None], now: float
    ) -> None:
        """Send a query to the servers of a forwarded domain. `done` gets the corrected answer, or SERVFAIL."""

        def correct(answer: bytes | None) -> None:
            for server in office.domain.servers:
                if self._is_silent(office, server):
                    self.split_dns_health.query_unanswered(office, server, now)
            done(office.corrected(answer, tcp))

        self._ask_office_servers(office, office.domain.servers, raw, tcp, correct, now)

    def _ask_office_servers(
        self, office: ToSplitDns, servers: Sequence[DnsServer], raw: bytes, tcp: bool, done: OnAnswer, now: float
    ) -> None:
        in_turn = self._in_turn([address for each in servers for address in _addresses(office, each)], now)
        nearby = [address for each in servers if office.mesh.is_here(each.host) for address in _addresses(office, each)]
        interface = office.mesh.interface
        # The mark keeps the query from being diverted to an exit.
        self._begin(_Lookup(office.query, raw, tcp, done, in_turn, now, interface, DIRECT_MARK, nearby=nearby))

    def _test_office_server(self, suspect: Suspect, now: float) -> None:
        test = suspect.test()

        def record(answer: bytes | None) -> None:
            self.split_dns_health.tested(suspect, answer is None and self._is_silent(test, suspect.server))

        self._ask_office_servers(test, [suspect.server], test.query.to_wire(), False, record, now)

    def _is_silent(self, office: ToSplitDns, server: DnsServer) -> bool:
        """False if no query could be sent to the server."""
        addresses = _addresses(office, server)
        return bool(addresses) and all(each in self._silent_until for each in addresses)

    def _in_turn(self, servers: Sequence[Server], now: float) -> list[Server]:
        return sorted(servers, key=lambda server: self._silent_until.get(server, now) > now)

    def _begin(self, lookup: _Lookup) -> None:
        self._silent_until = {each: until for each, until in self._silent_until.items() if until > lookup.began_at}
        self._lookups.add(lookup)
        self._ask_next(lookup, lookup.began_at)

    def receive(self, now: float) -> None:
        """Send and read as much as is possible now."""
        # An attempt that ends frees its descriptor, and the next one may get it.
        for attempt in [self._attempts[descriptor] for descriptor, _ in self._epoll.poll(0)]:
            if attempt not in attempt.lookup.attempts:
                continue
            try:
                answer = self._exchange(attempt)
            except BlockingIOError:
                continue
            except OSError:
                self._silent_until[attempt.server] = now + DEMOTION_TIME
                self._give_up(attempt, now)
            else:
                self._take(attempt, answer, now)

    def act(self, schedule: Schedule) -> None:
        """Go on with the queries whose resolver is silent."""
        for lookup in [each for each in self._lookups if schedule.is_due(each.turn_ends_at)]:
            self._silent_until[lookup.attempts[-1].server] = schedule.now + DEMOTION_TIME
            if lookup.untried:
                self._ask_next(lookup, schedule.now)
            else:
                self._finish(lookup, lookup.failure)
        for suspect in self.split_dns_health.due_tests(schedule):
            self._test_office_server(suspect, schedule.now)

    def close(self) -> None:
        for attempt in list(self._attempts.values()):
            self._close(attempt)
        self._lookups.clear()
        self._epoll.close()

    def _ask_next(self, lookup: _Lookup, now: float) -> None:
        """Ask the next resolver to which there is a route. The lookup ends if there is nobody left to wait for."""
        while lookup.untried:
            try:
                self._open(lookup, lookup.untried.pop(0))
            except OSError:
                continue
            break
        if len(lookup.attempts) > MAX_ATTEMPTS:
            self._close(lookup.attempts[0])
        lookup.turn_ends_at = (
            now + FAILOVER_DELAY if lookup.untried else max(now + FAILOVER_DELAY, lookup.began_at + QUERY_TIMEOUT)
        )
        if not lookup.attempts:
            self._finish(lookup, lookup.failure)

    def _open(self, lookup: _Lookup, server: Server) -> None:
        """Raises `OSError`."""
        kind = socket.SOCK_STREAM if lookup.tcp else socket.SOCK_DGRAM
        (family, *_, address), *_ = socket.getaddrinfo(*server, type=kind, flags=socket.AI_NUMERICHOST)
        one = socket.socket(family, kind | socket.SOCK_NONBLOCK)
        query_id = secrets.token_bytes(2)
        message = query_id + lookup.raw[2:]
        try:
            if lookup.interface and server not in lookup.nearby:
                one.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, lookup.interface.encode())
            if lookup.mark:
                one.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, lookup.mark)
            if (link := lookup.links.get(server)) is not None and _needs_binding(server, link):
                one.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, os.fsencode(link))
            one.connect(address)
            if not lookup.tcp:
                one.send(message)
        except OSError as error:
            if not (lookup.tcp and isinstance(error, BlockingIOError)):
                one.close()
                raise
        attempt = _Attempt(lookup, server, one, query_id, len(message).to_bytes(2) + message if lookup.tcp else b"")
        lookup.attempts.append(attempt)
        self._attempts[one.fileno()] = attempt
        self._epoll.register(one, select.EPOLLOUT if lookup.tcp else select.EPOLLIN)

    def _exchange(self, attempt: _Attempt) -> bytes:
        """The next message of a resolver. Raises `BlockingIOError` until it is complete, and `OSError` if none will
        come."""
        one = attempt.socket
        if not attempt.lookup.tcp:
            return one.recv(_MAX_MESSAGE)
        if attempt.unsent:
            attempt.unsent = attempt.unsent[one.send(attempt.unsent) :]
            self._epoll.modify(one, select.EPOLLOUT if attempt.unsent else select.EPOLLIN)
            raise BlockingIOError
        data = one.recv(_MAX_MESSAGE)
        if not data:
            raise ConnectionResetError
        attempt.unread += data
        end = 2 + int.from_bytes(attempt.unread[:2])
        if len(attempt.unread) < end:
            raise BlockingIOError
        return attempt.unread[2:end]

    def _take(self, attempt: _Attempt, answer: bytes, now: float) -> None:
        lookup = attempt.lookup
        rcode = _rcode(lookup.query, answer) if answer[:2] == attempt.id else None
        if rcode is None:
            # Anybody may have forged a datagram, so the real answer may still come.
            if lookup.tcp:
                self._give_up(attempt, now)
            return
        self._silent_until.pop(attempt.server, None)
        if rcode in _FAILURES:
            lookup.failure = answer
            self._give_up(attempt, now)
        else:
            self._finish(lookup, answer)

    def _give_up(self, attempt: _Attempt, now: float) -> None:
        lookup = attempt.lookup
        had_turn = attempt is lookup.attempts[-1]
        self._close(attempt)
        if had_turn:
            self._ask_next(lookup, now)

    def _finish(self, lookup: _Lookup, answer: bytes | None) -> None:
        for attempt in list(lookup.attempts):
            self._close(attempt)
        self._lookups.remove(lookup)
        lookup.done(answer)

    def _close(self, attempt: _Attempt) -> None:
        attempt.lookup.attempts.remove(attempt)
        del self._attempts[attempt.socket.fileno()]
        # Closing is not enough while a program that is being started holds a copy of the descriptor.
        self._epoll.unregister(attempt.socket)
        attempt.socket.close()


def _needs_binding(server: Server, link: str) -> bool:
    """Whether the routes of this host would take a query past its link. Other sockets stay unbound, so that an exit can
    divert their queries. Raises `OSError`."""
    routed = look_up(Packet(ip_address(server[0].partition("%")[0]), 0, DIRECT_MARK))
    return routed.kind != "local" and routed.interface != link


def _addresses(office: ToSplitDns, server: DnsServer) -> list[Server]:
    return [(str(address), server.port) for address in office.mesh.server_addresses(server.host)]


def is_resolved(answer: bytes | None) -> bool:
    """Whether the result of `DnsForwarder.ask` says anything about the name, even that it does not exist."""
    return answer is not None and rcode_of(answer) not in _FAILURES


def is_refused(answer: bytes | None) -> bool:
    return answer is not None and rcode_of(answer) is dns.rcode.REFUSED


def _rcode(query: dns.message.Message, answer: bytes) -> dns.rcode.Rcode | None:
    """None if these bytes do not answer the question. Their id is not checked."""
    try:
        response = dns.message.from_wire(query.id.to_bytes(2) + answer[2:], question_only=True)
    except (dns.exception.DNSException, ValueError):
        return None
    return response.rcode() if query.is_response(response) else None
