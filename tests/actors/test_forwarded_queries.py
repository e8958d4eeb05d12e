"""Queries go to the upstream servers, which are on loopback here. Only the test moves the clock."""

import select
from ipaddress import ip_address

import dns.message
import dns.rcode
import pytest

from actors.dns.edges import upstream
from actors.dns.edges.dns_forwarder import QUERY_TIMEOUT
from actors.dns.edges.dns_server import ReceivedQuery
from actors.dns.edges.forwarded_queries import MAX_REPEATS, ForwardedQueries
from actors.dns.edges.upstream import VALID_FOR, Upstream
from actors.dns.forwarding import ToUpstream
from actors.dns.scopes import Scope
from smeg.util.schedule import Schedule
from tests.edges.resolvers import failing, giving, records, resolver_factory, silent
from tests.helpers.nodes import wait_for

OWN = ("::1", 51753)


class Bench:
    def __init__(self, *configured):
        self.queries = ForwardedQueries(configured, lambda: [OWN])
        self.now, self.answers = 0.0, []

    def send(self, name="www.example.org", is_endpoint=False):
        query = dns.message.make_query(name, "A")
        received = ReceivedQuery(query.to_wire(), ip_address("::1"), False, self.answers.append)
        self.queries.forward(ToUpstream(query, is_endpoint=is_endpoint), received, self.now)

    def step(self):
        select.select([self.queries.forwarder.descriptor], [], [], 0.01)
        self.queries.forwarder.receive(self.now)
        self.queries.act(Schedule(self.now))

    def answer(self):
        wait_for("there is an answer", lambda: self.step() or self.answers, 5)
        answer = dns.message.from_wire(self.answers.pop())
        return " ".join(records(answer)) or answer.rcode().name

    def ask(self):
        self.send()
        return self.answer()

    def notes(self):
        return " ".join(each.message for each in self.queries.problems())


@pytest.fixture
def resolver():
    with resolver_factory() as make:
        yield make


@pytest.fixture
def bench():
    made = []
    yield lambda *configured: made.append(Bench(*configured)) or made[-1]
    for each in made:
        each.queries.close()


@pytest.fixture
def host_has(monkeypatch):
    return lambda *scopes, **more: monkeypatch.setattr(upstream, "read_upstream", lambda _: Upstream(scopes, **more))


def scope(resolver, **more):
    return Scope({resolver.server: None}, **more)


def test_the_key_takes_the_place_of_the_servers_of_the_host(bench, resolver, host_has):
    router = resolver(giving("192.0.2.1"))
    host_has(scope(router))
    assert bench(OWN, resolver(giving("192.0.2.2")).server).ask() == "192.0.2.2"
    host = bench(resolver(giving("192.0.2.3")).server)
    host.send("vpn.example.org", is_endpoint=True)
    assert host.answer() == "192.0.2.3"
    assert bench(OWN).ask() == "SERVFAIL"
    assert router.asked == []


def test_a_denial_counts_only_if_no_other_scope_has_the_name(bench, resolver, host_has):
    host, router, office = bench(), resolver(failing(dns.rcode.NXDOMAIN)), resolver(giving("192.0.2.2"))
    host_has(scope(router), scope(office))
    assert host.ask() == "192.0.2.2"
    office.behaviour = failing(dns.rcode.REFUSED)
    assert host.ask() == "NXDOMAIN"
    assert (host.answers, host.notes()) == ([], "")


@pytest.mark.parametrize("has_moved", [False, True])
def test_a_change_of_the_servers_is_followed(bench, resolver, host_has, has_moved):
    host = bench()
    host_has(scope(resolver(giving("192.0.2.1"))))
    assert host.ask() == "192.0.2.1"
    host_has(scope(resolver(giving("192.0.2.2"))))
    if has_moved:
        host.queries.reset()
    else:
        host.now += VALID_FOR
    assert host.ask() == "192.0.2.2"


def test_no_other_server_stands_in_for_a_server_that_demands_tls(bench, resolver, host_has):
    host, router, vpn = bench(), resolver(giving("192.0.2.1")), resolver(giving("192.0.2.2"))
    host_has(scope(router), scope(vpn, domains=frozenset({"org"}), demands_tls=True))
    assert host.ask() == "SERVFAIL"
    assert "requires DNS over TLS" in host.notes()
    assert router.asked == vpn.asked == []


def test_the_last_servers_are_not_used_once_resolved_cannot_be_asked(bench, resolver, host_has):
    host = bench()
    host_has(scope(resolver(giving("192.0.2.1"))))
    assert host.ask() == "192.0.2.1"
    host_has(error="the bus is gone")
    host.now += VALID_FOR
    assert host.ask() == "SERVFAIL"
    assert "the bus is gone" in host.notes()


def test_a_question_that_keeps_coming_back_fails_and_leaves_room_for_others(bench, resolver):
    server = resolver(silent)
    host = bench(server.server)
    for _ in range(MAX_REPEATS + 1):
        host.send()
    assert (host.answer(), host.queries.forwarder.pending) == ("SERVFAIL", MAX_REPEATS)
    host.send("mail.example.org")
    assert host.answers == []
    host.now += QUERY_TIMEOUT
    host.step()
    assert f"no usable answer came from {server.server[0]}" in host.notes()
    host.answers.clear()
    server.behaviour = giving("192.0.2.1")
    assert host.ask() == "192.0.2.1"
