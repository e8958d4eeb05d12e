"""The daemon corrects the answers of other DNS servers."""

from ipaddress import IPv4Address, IPv6Address, IPv6Network

import dns.flags
import dns.message
import dns.rcode
import dns.rrset
import pytest

from actors.dns.forwarding import ToUpstream
from actors.dns.query_routing import ThisHost, route_query
from smeg import messages as m
from smeg.dns.named_mesh import NamedMesh
from smeg.documents.records import Route
from smeg.model.settings.dns_records import DnsRecord, DnsServer, SplitDnsOptions
from smeg.model.settings.service_addresses import PortRange, ServiceAddress
from tests.dns.office import GATE, MOVED, NAS, WEB, zone_with
from tests.helpers.builders import MadeMesh

QUERY = dns.message.make_query("nas.office.lan", "A")


def rewrite_answer(answer: bytes | None, server: object = NAS, **details: object) -> dns.message.Message:
    zone = zone_with(DnsRecord("office.lan.", server, True, SplitDnsOptions(**details)), accepted=("office.lan",))
    return dns.message.from_wire(route_query(QUERY.to_wire(), ThisHost(zone)).rewrite_answer(answer, False))


@pytest.mark.parametrize("server", [NAS, GATE.key], ids=["machine", "sharing member"])
def test_an_answer_has_no_address_that_would_lead_past_the_office(server: object) -> None:
    answer = dns.message.make_response(QUERY)
    answer.flags |= dns.flags.AD
    answer.answer = [
        dns.rrset.from_text("nas.office.lan.", 60, "IN", "CNAME", "disk.lan."),
        dns.rrset.from_text("disk.lan.", 60, "IN", "A", "192.168.1.20", "192.168.2.20"),
        dns.rrset.from_text("disk.lan.", 60, "IN", "AAAA", "fd07::20", str(WEB.address)),
        dns.rrset.from_text("disk.lan.", 60, "IN", "RRSIG", "A 13 2 60 20300101000000 20200101000000 1 lan. AAAA"),
        dns.rrset.from_text("disk.lan.", 60, "IN", "HTTPS", "1 . mandatory=ipv4hint port=8 ipv4hint=192.168.1.20"),
    ]
    answer.additional = [dns.rrset.from_text("ns.lan.", 60, "IN", "A", "192.168.1.21")]
    found = rewrite_answer(answer.to_wire(want_shuffle=False), server)
    records = [str(record) for rrset in (*found.answer, *found.additional) for record in rrset]
    assert records == ["disk.lan.", str(MOVED), "192.168.2.20", str(WEB.address), '1 . port="8"', str(MOVED + 1)]
    assert not found.flags & dns.flags.AD


@pytest.mark.parametrize(
    ("details", "address"),
    [({}, NAS.address), ({"site": "office"}, MOVED), ({"second": DnsServer(NAS, 5353)}, MOVED)],
    ids=["no site", "site", "second server at the site"],
)
def test_the_answers_of_a_member_that_shares_nothing_are_moved_if_its_site_is_known(details: dict, address) -> None:
    answer = dns.message.make_response(QUERY)
    answer.answer = [dns.rrset.from_text("nas.office.lan.", 60, "IN", "A", "192.168.1.20")]
    assert rewrite_answer(answer.to_wire(), WEB.key, **details).answer[0][0].address == str(address)


def test_an_answer_that_cannot_be_corrected_is_not_passed_on() -> None:
    answer = dns.message.make_response(QUERY)
    answer.answer = [dns.rrset.from_text("nas.office.lan.", 60, "IN", "A", "192.168.1.20", "192.168.1.21")]
    assert rewrite_answer(None).rcode() == rewrite_answer(answer.to_wire()[:-1]).rcode() == dns.rcode.SERVFAIL
    answer.flags |= dns.flags.TC
    truncated = rewrite_answer(answer.to_wire()[:-1])
    assert (bool(truncated.flags & dns.flags.TC), truncated.answer) == (True, [])


def test_an_upstream_server_cannot_deny_that_a_dns_record_exists() -> None:
    answer = dns.message.make_response(QUERY)
    answer.set_rcode(dns.rcode.NXDOMAIN)
    passed_on = (ToUpstream(QUERY, has_record).rewrite_answer(answer.to_wire()) for has_record in (True, False))
    assert [dns.message.from_wire(each).rcode() for each in passed_on] == [dns.rcode.NOERROR, dns.rcode.NXDOMAIN]


@pytest.mark.parametrize(
    ("prefix", "counts"),
    [("::/0", False), ("2000::/4", False), ("2000::/9", False), ("2000::/11", False), ("2001:db8::/32", True)],
)
def test_a_shard_of_the_default_route_does_not_count_as_a_route_of_the_mesh(prefix: str, counts: bool) -> None:
    mesh = NamedMesh(MadeMesh("home").id)
    mesh.routing = m.RoutesChanged(mesh.id, (Route(IPv6Network(prefix), GATE.key),))
    assert mesh.has_route_to(IPv6Address("2001:db8::1")) == counts


def test_a_provider_asks_its_own_dns_service_without_a_route() -> None:
    service = ServiceAddress("dns", IPv4Address("10.24.191.152"), (GATE.key,), (PortRange("udp", 53, 53),))
    server = service.record.target
    mesh = NamedMesh(MadeMesh("home").id)
    assert not mesh.is_local(server)

    mesh.routing = m.RoutesChanged(mesh.id, (), service_addresses=(service,))
    assert mesh.server_addresses(server) == (service.address,)
    assert mesh.is_local(server)
    assert not mesh.is_local(NAS)
