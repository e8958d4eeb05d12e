"""The actor that answers the DNS queries of an exit's users, with loopback in the place of a mesh's interface."""

import socket
from collections.abc import Iterable, Iterator
from contextlib import ExitStack

import dns.message
import dns.query
import dns.rcode
import pytest

from actors.dns.edges.exit_dns import MAX_PENDING
from actors.dns.exit_actor import ExitDnsActor
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.threads import ThreadedRuntime
from smeg import messages as m
from tests.actors.mailboxes import registry_of
from tests.edges.resolvers import giving, records, resolver_factory, silent
from tests.edges.transports import free_port
from tests.helpers.left_out import need_address
from tests.helpers.loopback import fresh_address
from tests.helpers.nodes import GENEROUS, wait_for, wait_for_value

MESH = "a" * 26
READY = m.InterfaceReady(MESH, "lo", "kernel", 51820)
SERVED = m.ExitDnsServed(frozenset({"lo"}))
NOT_SERVED = m.ExitDnsServed(frozenset())


class Recorder(Actor):
    kind = ActorKind.HOST
    last: object | None = None

    def handle(self, message: object, now: float) -> Iterable[object]:
        self.last = message
        return []


class Bench:
    def __init__(self, stack: ExitStack) -> None:
        self.resolver = stack.enter_context(resolver_factory())(giving("192.0.2.1"))
        self.servers = [self.resolver.server]
        self.port = free_port()
        runtime = ThreadedRuntime()
        self.recorder = Recorder(runtime)
        self.actor = ExitDnsActor(runtime, "n" * 52, "smeg", self.port, lambda: self.servers)
        actors = (self.recorder, self.actor)
        directory = registry_of(1, {(each.kind, ""): runtime.start(each) for each in actors})
        for each in actors:
            each.address.tell(directory)
            stack.callback(each.address.tell, m.Stop())
        self.reports(NOT_SERVED)

    def reports(self, expected: m.ExitDnsServed) -> None:
        wait_for_value("the report", lambda: self.recorder.last, expected, 5)

    def listen(self) -> None:
        self.actor.address.tell(m.DevicesServed(READY.mesh, ()))
        self.actor.address.tell(READY)
        self.reports(SERVED)

    def ask(
        self, name: str, at: str = "127.0.0.1", tcp: bool = False, source: str | None = None
    ) -> dns.message.Message:
        send = dns.query.tcp if tcp else dns.query.udp
        return send(dns.message.make_query(name, "A"), at, GENEROUS, self.port, source)


@pytest.fixture
def bench() -> Iterator[Bench]:
    with ExitStack() as stack:
        made = Bench(stack)
        yield made
        assert made.actor.address.alive


def test_queries_are_answered_from_the_address_that_they_were_sent_to(bench: Bench) -> None:
    need_address("::1")
    bench.listen()
    for address in (fresh_address(), "::1"):
        for tcp in (False, True):
            assert records(bench.ask("www.example.org", address, tcp)) == ["192.0.2.1"]


def test_without_a_resolver_only_localhost_is_found(bench: Bench) -> None:
    bench.listen()
    bench.servers[:] = [(fresh_address(), 5300)]
    assert bench.ask("www.example.org").rcode() == dns.rcode.SERVFAIL
    assert records(bench.ask("localhost")) == ["127.0.0.1"]


def test_a_mesh_that_starts_later_is_hidden_too(bench: Bench) -> None:
    bench.listen()
    assert records(bench.ask("db.work.smeg"))
    bench.actor.address.tell(m.MeshStarted("b" * 26, "work", "", "smeg-work"))
    wait_for("the name is hidden", lambda: bench.ask("db.work.smeg").rcode() == dns.rcode.NXDOMAIN, 5)


def test_a_connection_gets_all_answers_after_the_client_has_finished_sending(bench: Bench) -> None:
    bench.listen()
    queries = [dns.message.make_query(f"host{number}.example.org", "A", id=number) for number in range(5)]
    with socket.create_connection(("127.0.0.1", bench.port), GENEROUS) as one:
        one.sendall(b"".join(query.to_wire(prepend_length=True) for query in queries))
        one.shutdown(socket.SHUT_WR)
        assert {dns.query.receive_tcp(one)[0].id for _ in queries} == set(range(5))
        assert one.recv(1) == b""


@pytest.mark.parametrize("data", [b"\x00\x03abc", b"\xff\xff"])
def test_a_connection_that_sends_no_query_is_closed(bench: Bench, data: bytes) -> None:
    bench.listen()
    with socket.create_connection(("127.0.0.1", bench.port), GENEROUS) as one:
        one.sendall(data)
        assert one.recv(1) == b""


@pytest.mark.slow
def test_a_user_with_too_many_waiting_queries_does_not_keep_out_the_others(bench: Bench) -> None:
    bench.listen()
    bench.resolver.behaviour = lambda query, tcp: (
        silent if query.question[0].name.labels[0] == b"slow" else giving("192.0.2.1")
    )(query, tcp)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as one:
        for number in range(MAX_PENDING + 50):
            one.sendto(dns.message.make_query("slow.example.org", "A").to_wire(), ("127.0.0.1", bench.port))
            if number % 50 == 0:
                # The answer shows that the queries before it have left the socket's queue.
                bench.ask("localhost")
        assert records(bench.ask("www.example.org", source=fresh_address())) == ["192.0.2.1"]


def test_a_port_in_use_is_reported_and_taken_when_it_is_free(bench: Bench) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", bench.port))
        bench.actor.address.tell(READY)
        wait_for("it is reported", lambda: bench.recorder.last != NOT_SERVED, 5)
        report = bench.recorder.last
        assert isinstance(report, m.ExitDnsServed)
        assert report.problem is not None
        assert (report.interfaces, report.problem.code) == (frozenset(), "exit-dns-unusable")
    bench.listen()


def test_the_port_is_closed_when_the_mesh_ends(bench: Bench) -> None:
    bench.listen()
    bench.actor.address.tell(m.MeshStopped(MESH))
    bench.reports(NOT_SERVED)
    with pytest.raises(ConnectionRefusedError):
        bench.ask("localhost", tcp=True)
