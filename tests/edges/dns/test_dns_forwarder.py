"""Queries go to the host's resolvers in turn, by UDP and TCP. Only the test moves the clock."""

import select
from collections.abc import Callable, Iterator
from pathlib import Path

import dns.flags
import dns.message
import dns.rcode
import pytest

from actors.dns.edges.dns_forwarder import (
    DEMOTION_TIME,
    FAILOVER_DELAY,
    MAX_SERVERS_PER_QUERY,
    QUERY_TIMEOUT,
    DnsForwarder,
)
from smeg.edges.dns.nameservers import Server, libc_servers
from smeg.util.schedule import Schedule
from tests.edges.resolvers import Behaviour, Resolver, failing, giving, records, resolver_factory, silent
from tests.helpers.loopback import fresh_address
from tests.helpers.nodes import wait_for

by_both_transports = pytest.mark.parametrize("tcp", [False, True], ids=["udp", "tcp"])


class Bench:
    def __init__(self, make: Callable[[Behaviour], Resolver]) -> None:
        self._make = make
        self.servers: list[Server] = []
        self.forwarder = DnsForwarder(lambda: self.servers)
        self.now = 0.0
        self.answers: list[bytes | None] = []

    def add(self, behaviour: Behaviour) -> Resolver:
        resolver = self._make(behaviour)
        self.servers.append(resolver.server)
        return resolver

    def ask(self, tcp: bool = False) -> None:
        query = dns.message.make_query("www.example.org", "A", id=7)
        self.forwarder.ask(query, query.to_wire(), tcp, self.answers.append, self.now)

    def serve_until(self, holds: Callable[[], object]) -> None:
        def served() -> bool:
            while not holds() and select.select([self.forwarder.descriptor], [], [], 0.01)[0]:
                self.forwarder.receive(self.now)
            return bool(holds())

        wait_for("the forwarder has got that far", served, 5)

    def answer(self) -> dns.message.Message | None:
        self.serve_until(lambda: self.answers)
        answer = self.answers.pop()
        return None if answer is None else dns.message.from_wire(answer)

    def addresses(self) -> list[str]:
        answer = self.answer()
        assert answer is not None
        return records(answer)

    def pass_time(self, seconds: float) -> None:
        self.now += seconds
        self.forwarder.act(Schedule(self.now))


@pytest.fixture
def bench() -> Iterator[Bench]:
    with resolver_factory() as make:
        made = Bench(make)
        yield made
        made.forwarder.close()


@by_both_transports
@pytest.mark.parametrize("rcode", [dns.rcode.SERVFAIL, dns.rcode.REFUSED])
def test_the_next_resolver_is_asked_at_once_after_a_failure(bench: Bench, rcode: dns.rcode.Rcode, tcp: bool) -> None:
    bench.servers += [(fresh_address(), 5300), ("fe80::1%missing0", 53)]
    bench.add(failing(rcode))
    bench.add(giving("192.0.2.1"))
    bench.ask(tcp)
    assert bench.addresses() == ["192.0.2.1"]
    assert bench.forwarder.pending == 0


@pytest.mark.parametrize("rcode", [dns.rcode.NXDOMAIN, dns.rcode.REFUSED])
def test_an_unknown_name_and_the_last_refusal_are_passed_on(bench: Bench, rcode: dns.rcode.Rcode) -> None:
    bench.add(failing(rcode))
    second = bench.add(failing(dns.rcode.REFUSED))
    bench.ask()
    answer = bench.answer()
    assert answer is not None
    assert answer.rcode() == rcode
    assert bool(second.asked) == (rcode == dns.rcode.REFUSED)


@by_both_transports
def test_a_silent_resolver_delays_one_query_and_is_asked_first_again_later(bench: Bench, tcp: bool) -> None:
    first = bench.add(silent)
    bench.add(giving("192.0.2.2"))
    bench.ask(tcp)
    bench.serve_until(lambda: first.asked)
    bench.pass_time(FAILOVER_DELAY)
    assert bench.addresses() == ["192.0.2.2"]
    first.behaviour = giving("192.0.2.1")
    bench.ask(tcp)
    assert bench.addresses() == ["192.0.2.2"]
    bench.pass_time(DEMOTION_TIME)
    bench.ask(tcp)
    assert bench.addresses() == ["192.0.2.1"]


def test_an_answer_counts_after_the_turn_of_its_resolver(bench: Bench) -> None:
    bench.add(giving("192.0.2.1"))
    bench.add(silent)
    bench.ask()
    bench.pass_time(FAILOVER_DELAY)
    assert bench.addresses() == ["192.0.2.1"]


def test_a_query_that_nobody_answers_ends_after_a_limited_number_of_resolvers(bench: Bench) -> None:
    resolvers = [bench.add(silent) for _ in range(MAX_SERVERS_PER_QUERY + 1)]
    bench.ask()
    for _ in range(MAX_SERVERS_PER_QUERY):
        assert not bench.answers
        bench.pass_time(FAILOVER_DELAY)
    assert bench.answers == [None]
    bench.serve_until(lambda: all(each.asked for each in resolvers[:-1]))
    assert not resolvers[-1].asked


def test_the_only_resolver_has_more_than_one_turn(bench: Bench) -> None:
    bench.add(silent)
    bench.ask()
    bench.pass_time(QUERY_TIMEOUT - 0.5)
    assert not bench.answers
    bench.pass_time(0.5)
    assert bench.answers == [None]


def test_answers_with_another_id_or_question_are_ignored(bench: Bench) -> None:
    def forging(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
        other_id = dns.message.make_query("www.example.org", "A", id=query.id ^ 1)
        other_name = dns.message.make_query("example.net", "A", id=query.id)
        forged = giving("192.0.2.66")
        return [*forged(other_id, tcp), *forged(other_name, tcp), query, *giving("192.0.2.1")(query, tcp)]

    bench.add(forging)
    bench.ask()
    assert bench.addresses() == ["192.0.2.1"]


def test_queries_get_ids_and_ports_of_their_own(bench: Bench) -> None:
    resolver = bench.add(silent)
    for _ in range(10):
        bench.ask()
    bench.serve_until(lambda: len(resolver.asked) == 10)
    assert len({port for _, port in resolver.asked}) == 10
    assert len({query.id for query, _ in resolver.asked}) > 5


@pytest.mark.slow
def test_a_long_answer_is_truncated_by_udp_and_whole_by_tcp(bench: Bench) -> None:
    bench.add(giving(*(f"198.18.{number // 200}.{number % 200}" for number in range(1000))))
    bench.ask()
    short = bench.answer()
    assert short is not None
    assert short.flags & dns.flags.TC
    bench.ask(tcp=True)
    assert len(bench.addresses()) == 1000


def test_the_resolvers_are_those_that_the_file_lists_now(tmp_path: Path) -> None:
    file = tmp_path / "resolv.conf"
    assert libc_servers(file) == [("127.0.0.1", 53)]
    file.write_text("# nameserver 192.0.2.1\nnameserver nonsense\nnameserver fe80::1%eth0\nnameserver 127.0.0.53 # x\n")
    assert libc_servers(file) == [("fe80::1%eth0", 53), ("127.0.0.53", 53)]
