"""The queries that an exit answers itself, and the names that it hides from its users."""

import struct

import dns.message
import dns.rcode
import dns.rdatatype
import dns.reversename
import dns.update
import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.dns.exit_queries import (
    NO_RESOLVER,
    HiddenMeshes,
    answering_exit,
    final_answer,
    hidden_meshes,
    query_for_exit,
    read_query,
)
from smeg.dns.zone import Zone
from smeg.documents.addresses import overlay_prefix
from smeg.model.addressing.ipv4 import derived_network
from tests.edges.resolvers import giving, records

NODE = "n" * 52
HOME, WORK = "a" * 26, "b" * 26
AT_HOME, AT_WORK = (str(overlay_prefix(mesh)[5]) for mesh in (HOME, WORK))
AT_WORK_4 = str(derived_network(WORK)[5])


def hidden_from_home() -> HiddenMeshes:
    zone = Zone((), ("internal",))
    for mesh, name in ((HOME, "home"), (WORK, "work")):
        zone.update(m.MeshStarted(mesh, name, "", f"smeg-{name}"))
    return hidden_meshes(zone, HOME)


def own_answer(query: dns.message.Message) -> dns.message.Message | None:
    """None if the query is passed on."""
    found = read_query(query.to_wire(), hidden_from_home(), NODE)
    if isinstance(found, dns.message.Message):
        return None
    assert found is not None
    answer = dns.message.from_wire(found)
    assert answer.id == query.id
    return answer


@pytest.mark.parametrize(
    ("name", "is_hidden"),
    [
        ("db.Work.internal", True),
        (f"db.{WORK}.internal", True),
        ("db._short.internal", True),
        (str(dns.reversename.from_address(AT_WORK)), True),
        (str(dns.reversename.from_address(AT_HOME)), False),
        ("nas.home.internal", False),
        ("wiki.company.internal", False),
        ("work.example.org", False),
    ],
)
def test_only_names_in_other_meshes_are_kept_from_the_resolvers(name: str, is_hidden: bool) -> None:
    answer = own_answer(dns.message.make_query(name, "AAAA"))
    assert (answer.rcode() if answer is not None else None) == (dns.rcode.NXDOMAIN if is_hidden else None)


@pytest.mark.parametrize(
    ("name", "kind", "record", "is_hidden"),
    [
        ("db", "AAAA", AT_WORK, True),
        ("db", "A", AT_WORK_4, True),
        (str(dns.reversename.from_address(AT_WORK_4)), "PTR", "db.work.internal.", True),
        ("nas", "AAAA", AT_HOME, False),
        ("printer", "A", "192.168.1.9", False),
        ("db.example.org", "AAAA", AT_WORK, False),
    ],
)
def test_answers_from_the_hosts_file_about_other_meshes_are_hidden(
    name: str, kind: str, record: str, is_hidden: bool
) -> None:
    query = dns.message.make_query(name, kind)
    (response,) = giving(record, kind=kind)(query, False)
    answer = dns.message.from_wire(final_answer(query, response.to_wire(), hidden_from_home()))
    assert records(answer) == ([] if is_hidden else [record])


def test_localhost_needs_no_resolver() -> None:
    answer = own_answer(dns.message.make_query("localhost", "A"))
    assert answer is not None
    assert (records(answer), answering_exit(answer)) == (["127.0.0.1"], None)


def test_an_exit_says_who_it_is_when_it_is_asked() -> None:
    answer = own_answer(query_for_exit())
    assert answer is not None
    assert answering_exit(answer) == NODE


@pytest.mark.parametrize(
    ("query", "rcode"),
    [
        (dns.message.make_query("example.org", "AXFR"), dns.rcode.REFUSED),
        (dns.message.make_query("version.bind", "TXT", "CH"), dns.rcode.REFUSED),
        (dns.update.UpdateMessage("example.org"), dns.rcode.NOTIMP),
        (dns.message.Message(), dns.rcode.FORMERR),
    ],
)
def test_only_ordinary_queries_reach_the_resolvers(query: dns.message.Message, rcode: dns.rcode.Rcode) -> None:
    answer = own_answer(query)
    assert answer is not None
    assert answer.rcode() == rcode


@pytest.mark.slow_variations
@pytest.mark.parametrize("rdclass", [0, 2, 3, 4, 254, 255, 65535])
@pytest.mark.parametrize("kind", ["A", "AAAA", "PTR", "CNAME"])
@pytest.mark.parametrize("data", [bytes(4), bytes(16), b"\0", b"\0\0\1", b""])
def test_a_record_of_another_class_is_passed_on_and_hides_no_address_before_it(
    rdclass: int, kind: str, data: bytes
) -> None:
    query = dns.message.make_query("db", "A")
    odd = b"\xc0\x0c" + struct.pack(">HHIH", dns.rdatatype.from_text(kind), rdclass, 5, len(data)) + data

    def answer(address: str) -> bytes:
        plain = giving(address)(query, False)[0].to_wire()
        return plain[:6] + (2).to_bytes(2) + plain[8:] + odd

    assert final_answer(query, answer("192.0.2.1"), hidden_from_home()) == answer("192.0.2.1")
    assert dns.message.from_wire(final_answer(query, answer(AT_WORK_4), hidden_from_home())).answer == []


def test_a_response_gets_no_answer() -> None:
    response = dns.message.make_response(dns.message.make_query("example.org", "A"))
    assert read_query(response.to_wire(), HiddenMeshes(), NODE) is None


def test_the_failure_says_that_no_resolver_has_answered() -> None:
    answer = dns.message.from_wire(
        final_answer(dns.message.make_query("example.org", "A", use_edns=0), None, HiddenMeshes())
    )
    assert (answer.rcode(), list(answer.options)) == (dns.rcode.SERVFAIL, [NO_RESOLVER])


@given(st.dictionaries(st.integers(0, 30), st.integers(0, 255), max_size=4), st.integers(0, 40), st.binary(max_size=40))
def test_no_damaged_query_or_answer_raises(changes: dict[int, int], length: int, answer: bytes) -> None:
    raw = bytearray(dns.message.make_query("db", "A", use_edns=0).to_wire())
    for place, byte in changes.items():
        raw[place] = byte
    query = read_query(bytes(raw[:length]), hidden_from_home(), NODE)
    if isinstance(query, dns.message.Message):
        assert final_answer(query, answer, hidden_from_home())
        assert final_answer(query, None, hidden_from_home())
