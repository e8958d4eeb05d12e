"""DNS queries to a node or an exit, and the answers that an exit gets from its resolvers, or a node from an office."""

from itertools import count

import dns.message
import dns.rrset

from actors.dns.query_routing import ThisHost, route_query
from actors.dns.responder import Responder
from smeg.dns.exit_queries import final_answer, hidden_meshes, query_for_exit, read_query
from smeg.model.settings.dns_records import DnsRecord
from tests.dns.named_meshes import alias, members, zone_of
from tests.dns.office import NAS, zone_with
from tests.fuzzing.target import Target


class Dns(Target):
    def __init__(self) -> None:
        zone = zone_of(members([("paris", alias("web"))]))
        self._responder, self._hidden, self._seconds = Responder(zone), hidden_meshes(zone), count()
        self._short_query = dns.message.make_query("paris.", "A")
        self._outside = zone_with(DnsRecord("paris.", NAS, True), DnsRecord("*.org.", NAS), accepted=("paris", "org"))
        self._office = route_query(self._short_query.to_wire(), ThisHost(self._outside))

    def examples(self):
        yield query_for_exit().to_wire()
        for name in ("paris.home.smeg", "web.home.smeg", "home.smeg", "example.org", "1.0.20.10.in-addr.arpa"):
            yield from (dns.message.make_query(name, kind, use_edns=0).to_wire() for kind in ("AAAA", "ANY", "PTR"))
        for kind, value in (
            ("HTTPS", "1 . mandatory=port,ipv4hint port=8 ipv4hint=192.168.1.20"),
            ("A", "192.0.2.1"),
            ("AAAA", "fd00::1"),
            ("CNAME", "paris.home.smeg."),
            ("TXT", "text"),
        ):
            response = dns.message.make_response(self._short_query)
            response.answer = [dns.rrset.from_text("paris.", 5, "IN", kind, value)]
            yield response.to_wire()

    def feed(self, data):
        answer = self._responder.answer(data, False, next(self._seconds))
        assert answer is None or answer[:2] == data[:2]
        final_answer(self._short_query, data, self._hidden)
        self._office.rewrite_answer(data, False)
        route_query(data, ThisHost(self._outside))
        query = read_query(data, self._hidden, "exit")
        return isinstance(query, dns.message.Message) and bool(final_answer(query, None, self._hidden))
