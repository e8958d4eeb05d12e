"""The actor that answers the DNS queries of containers, asked at loopback."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import dns.message
import dns.query
import pytest

from actors.dns.container_actor import ContainerDnsActor
from actors.runtime.threads import ThreadedRuntime
from smeg import messages as m
from tests.actors.mailboxes import registry_of
from tests.edges.resolvers import giving, records, resolver_factory, silent
from tests.edges.transports import free_port
from tests.helpers.nodes import GENEROUS, wait_for, wait_for_value

ANSWER = "192.0.2.1"


class Bench:
    def __init__(self, stack: ExitStack) -> None:
        self.resolver = stack.enter_context(resolver_factory())(giving(ANSWER))
        self.port = free_port()
        self.client = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        self.client.settimeout(GENEROUS)
        self._stack = stack

    def start(self) -> ContainerDnsActor:
        runtime = ThreadedRuntime()
        actor = ContainerDnsActor(runtime, "smeg", (), self.port, lambda: [self.resolver.server])
        directory = registry_of(1, {(actor.kind, ""): runtime.start(actor)})
        actor.address.tell(directory)
        actor.address.tell(m.ContainerBridges({}))
        self._stack.callback(actor.address.tell, m.Stop())
        return actor

    def is_listening(self) -> bool:
        with socket.socket() as one:
            return one.connect_ex(("127.0.0.1", self.port)) == 0

    def send(self, name: str, number: int) -> None:
        self.client.sendto(dns.message.make_query(name, "A", id=number).to_wire(), ("127.0.0.1", self.port))

    def receive(self) -> dns.message.Message:
        return dns.message.from_wire(self.client.recv(512))


@pytest.fixture
def bench() -> Iterator[Bench]:
    with ExitStack() as stack:
        yield Bench(stack)


def test_a_query_that_the_resolver_sends_back_is_not_passed_on_again(bench: Bench) -> None:
    def send_back(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
        bench.send("www.example.org", 2)
        # The actor reads in order, so it has seen the returned query when this answer comes.
        bench.send("localhost", 3)
        assert bench.receive().id == 3
        bench.resolver.behaviour = silent
        is_sent_back.append(True)
        return giving(ANSWER)(query, tcp)

    is_sent_back: list[bool] = []
    bench.resolver.behaviour = send_back
    bench.start()
    wait_for("the actor listens", bench.is_listening, 5)
    bench.send("www.example.org", 1)
    wait_for("the query has come back", lambda: bool(is_sent_back), 5)
    answers = [bench.receive(), bench.receive()]
    assert [(each.id, records(each)) for each in answers] == [(1, [ANSWER]), (2, [ANSWER])]
    assert len(bench.resolver.asked) == 1


@pytest.mark.slow
def test_a_port_that_is_in_use_is_a_problem_until_it_is_free(bench: Bench) -> None:
    with socket.create_server(("127.0.0.1", bench.port)):
        actor = bench.start()
        wait_for_value("problems", lambda: [each.code for each in actor.problems()], ["container-dns-unusable"], 5)
    wait_for("the actor listens", bench.is_listening, 5)
    query = dns.message.make_query("www.example.org", "A")
    assert records(dns.query.tcp(query, "127.0.0.1", GENEROUS, bench.port)) == [ANSWER]
    assert list(actor.problems()) == []
