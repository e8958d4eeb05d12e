"""The daemon's own DNS queries get answers that no honest server gives."""

from collections.abc import Callable, Iterator
from ipaddress import ip_address

import dns.message
import dns.rrset
import pytest

from actors.control.edges import exit_probe
from smeg.dns.exit_queries import query_for_exit
from smeg.edges.dns import direct_lookups
from tests.edges.resolvers import Behaviour, Resolver, giving, resolver_factory


class Unreadable(dns.message.Message):
    def to_wire(self, *arguments: object, **options: object) -> bytes:
        return b"\0\1\2"


@pytest.fixture
def resolver() -> Iterator[Callable[[Behaviour], Resolver]]:
    with resolver_factory() as make:
        yield make


@pytest.mark.parametrize("answer", [Unreadable(), dns.message.make_query("other", "A")], ids=["unreadable", "foreign"])
def test_the_test_of_an_exit_keeps_its_pace_whatever_comes_back(
    resolver: Callable[[Behaviour], Resolver], monkeypatch: pytest.MonkeyPatch, answer: dns.message.Message
) -> None:
    server = resolver(lambda query, tcp: [answer])
    monkeypatch.setattr(exit_probe, "_PORT", server.server[1])
    target = exit_probe._Target(ip_address(server.server[0]))
    assert exit_probe.ExitProbe([4], [])._query(target, query_for_exit(), 2 * exit_probe.REPEAT_EVERY) is None
    assert len(server.asked) <= 2


@pytest.mark.parametrize(("rdclass", "data"), [("HS", r"\# 4 c0000209"), ("CH", "host. 12")])
def test_a_lookup_takes_only_addresses_of_the_internet(
    resolver: Callable[[Behaviour], Resolver], rdclass: str, data: str
) -> None:
    def with_odd_record(query: dns.message.Message, tcp: bool) -> list[dns.message.Message]:
        (response,) = giving("192.0.2.1")(query, tcp)
        response.answer.append(dns.rrset.from_text(query.question[0].name, 60, rdclass, "A", data))
        return [response]

    assert set(direct_lookups._first_answer("peer.example", [resolver(with_odd_record).server])) == {"192.0.2.1"}
