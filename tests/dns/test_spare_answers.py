"""A spare's answers lead into its range, and leave all other addresses alone."""

from ipaddress import IPv4Network, IPv6Network

import dns.message
import dns.rrset

from smeg.dns.spare_answers import through_spare

MESH = IPv4Network("10.61.0.0/16"), IPv6Network("fd45::/64")


def answer(*records):
    response = dns.message.make_response(dns.message.make_query("www.example.org", "A"))
    response.answer = [dns.rrset.from_text("www.example.org.", 300, "IN", *each) for each in records]
    return response.to_wire()


def test_only_the_addresses_of_the_mesh_change_and_are_not_cached():
    raw = answer(("A", "10.61.2.3", "192.0.2.1"), ("AAAA", "fd45::1"), ("TXT", "kept"))
    records = dns.message.from_wire(through_spare(raw, *MESH)).answer
    assert [(each.ttl, sorted(map(str, each))) for each in records] == [
        (0, ["192.0.2.1", "198.19.2.3"]),
        (300, ['"kept"']),
    ]


def test_a_public_or_a_broken_answer_stays_as_it_is():
    public = answer(("A", "10.62.2.3"), ("AAAA", "2001:db8::1"))
    for raw in (public, public[:-3]):
        assert through_spare(raw, *MESH) == raw
