"""Decides who answers a query in an accepted domain, and corrects the answers of other servers. Nothing raises.

| Query | Who answers |
|---|---|
| for the addresses of a given name | the zone |
| in a forwarded domain | the DNS server of that domain, and nobody else |
| any other | the host's upstream servers, except below `.local`, which they must not be asked for (RFC 6762) |

An office's DNS server answers with the addresses that its machines have there. At home, other machines may have the
same addresses. So the answers are moved into the range of the site.
"""

# dnspython's records have no type annotations.
# mypy: allow-untyped-calls

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv6Address

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rrset
from dns.rdata import Rdata
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA
from dns.rdtypes.svcbbase import MandatoryParam, ParamKey, SVCBBase
from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.domains import is_within
from smeg.model.settings.given_names import Machine
from smeg.names.dns_messages import empty_response, labels_of, max_answer_size
from smeg.names.named_mesh import NamedMesh
from smeg.names.zone import Zone
from smeg.names.zone_meshes import dotted

_ABOUT_ADDRESSES = (RdataType.A, RdataType.AAAA, RdataType.CNAME, RdataType.HTTPS, RdataType.SVCB, RdataType.ANY)
"""Public records of these types would lead a program past the target of a given name."""
_PROOFS = (RdataType.RRSIG, RdataType.NSEC, RdataType.NSEC3)
_HINTS = (ParamKey.IPV4HINT, ParamKey.IPV6HINT)


class ToUpstream(Struct, frozen=True):
    is_given: bool = False
    """Whether the zone has addresses for the name."""
    is_endpoint: bool = False

    def corrected(self, query: dns.message.Message, answer: bytes | None) -> bytes | None:
        """A resolver would conclude from NXDOMAIN that a given name has no addresses, either."""
        if self.is_given and answer and dns.rcode.from_flags(int.from_bytes(answer[2:4]), 0) == dns.rcode.NXDOMAIN:
            return empty_response(query, dns.rcode.NOERROR).to_wire()
        return answer


class ToOffice(Struct, frozen=True):
    mesh: NamedMesh
    server: NodeKey | Machine

    @property
    def interface(self) -> str:
        """The only interface by which the query may leave. Empty if the server is this host or its neighbour."""
        return "" if self.mesh.is_here(self.server) else self.mesh.interface

    def corrected(self, query: dns.message.Message, answer: bytes | None, tcp: bool) -> bytes:
        """The bytes for the client. SERVFAIL if the server was silent, or if its answer cannot be read."""
        try:
            response = dns.message.from_wire(answer or b"", raise_on_truncation=True)
            response.id = query.id
            response.flags &= ~dns.flags.AD
            for section in (response.answer, response.authority, response.additional):
                section[:] = self._corrected_sets(section)
            return response.to_wire(max_size=max_answer_size(query, tcp), prefer_truncation=True, want_shuffle=False)
        except dns.message.Truncated:
            response = empty_response(query, dns.rcode.NOERROR)
            response.flags |= dns.flags.TC
            return response.to_wire()
        except (dns.exception.DNSException, ValueError):
            return empty_response(query, dns.rcode.SERVFAIL).to_wire()

    def _corrected_sets(self, sets: Iterable[dns.rrset.RRset]) -> Iterator[dns.rrset.RRset]:
        for rrset in sets:
            if records := [each for each in map(self._corrected_record, rrset) if each is not None]:
                yield dns.rrset.from_rdata_list(rrset.name, rrset.ttl, records)

    def _corrected_record(self, record: Rdata) -> Rdata | None:
        if isinstance(record, A):
            return A(record.rdclass, record.rdtype, str(self.mesh.moved(self.server, IPv4Address(record.address))))
        if isinstance(record, AAAA):
            is_reached = self.mesh.is_asked_at(self.server) or self.mesh.routes_to(IPv6Address(record.address))
            return record if is_reached else None
        if isinstance(record, SVCBBase):
            return _without_hints(record)
        return None if record.rdtype in _PROOFS else record


def _without_hints(record: SVCBBase) -> Rdata:
    params = {key: value for key, value in record.params.items() if key not in _HINTS}
    mandatory = params.pop(ParamKey.MANDATORY, None)
    if mandatory is not None and (keys := [key for key in mandatory.keys if key not in _HINTS]):
        params[ParamKey.MANDATORY] = MandatoryParam(keys)
    return type(record)(record.rdclass, record.rdtype, record.priority, record.target, params)


def destination(zone: Zone, query: dns.message.Message) -> ToOffice | ToUpstream | bytes | None:
    """The server to ask for a query with one question, or the answer. None if the zone answers, and for names outside
    the accepted domains."""
    question = query.question[0]
    labels = labels_of(question.name)
    name, mesh_id = dotted(labels), zone.accepting_mesh(labels)
    if mesh_id is None:
        return None
    if question.rdclass != RdataClass.IN or question.rdtype in (RdataType.AXFR, RdataType.IXFR):
        return empty_response(query, dns.rcode.REFUSED).to_wire()
    mesh, given = zone.started.get(mesh_id), zone.outside.find(name)
    if mesh_id not in zone.outside.given or (given is not None and mesh is None):
        # The mesh is still starting, and the name may be private.
        return empty_response(query, dns.rcode.SERVFAIL).to_wire()
    if given is not None and not given.is_forwarded and question.rdtype in _ABOUT_ADDRESSES:
        return None
    if mesh is not None and given is not None and (forwarded := mesh.given.forwarded(f"{name}.")) is not None:
        return ToOffice(mesh, forwarded.target) if given is forwarded else None
    if is_multicast_name(query):
        return None if given is not None else empty_response(query, dns.rcode.NXDOMAIN).to_wire()
    return ToUpstream(given is not None, zone.outside.is_endpoint(name))


def is_multicast_name(query: dns.message.Message) -> bool:
    return is_within(dotted(labels_of(query.question[0].name)), "local")
