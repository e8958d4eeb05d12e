"""Defines the servers to which `query_routing.py` forwards a DNS query, and rewrites their answers.

Each `rewrite_answer` takes the server's answer, or None after a timeout, and returns the response. It never raises.

A split DNS server answers with addresses in its own LAN, which may overlap the requester's LAN. So A records are
translated into the mapped subnet that stands for the server's LAN. That invalidates DNSSEC records, which are dropped.
"""

# dnspython's records have no type annotations.
# mypy: allow-untyped-calls

from collections.abc import Callable, Iterable, Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rrset
from dns.rdata import Rdata
from dns.rdatatype import RdataType
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA
from dns.rdtypes.svcbbase import MandatoryParam, ParamKey, SVCBBase
from msgspec import Struct

from smeg.config.values import PUBLIC_DNS_SERVER
from smeg.dns.dns_messages import empty_response, max_answer_size, rcode_of
from smeg.dns.exit_queries import HiddenMeshes, final_answer
from smeg.dns.named_mesh import NamedMesh
from smeg.documents.endpoints import is_private
from smeg.model.settings.dns_records import DnsRecord

_DNS_PORT = 53
_DNSSEC_TYPES = (RdataType.RRSIG, RdataType.NSEC, RdataType.NSEC3)
_ADDRESS_HINTS = (ParamKey.IPV4HINT, ParamKey.IPV6HINT)


class ToUpstream(Struct, frozen=True):
    """Forwards to the upstream servers of this host's resolver, which has itself sent the query to the daemon."""

    query: dns.message.Message
    has_record: bool = False
    """Whether the mesh has address records for the name."""
    is_endpoint: bool = False
    """Whether the name is the host name of a member's endpoint."""

    def rewrite_answer(self, answer: bytes | None) -> bytes:
        if answer is None:
            return empty_response(self.query, dns.rcode.SERVFAIL).to_wire()
        answer = self.query.id.to_bytes(2) + answer[2:]
        return _nxdomain_to_nodata(self.query, answer) if self.has_record else answer


class _FilteredQuery(Struct, frozen=True):
    """The query of a container, a device or an exit node's user. `hidden` has the meshes that it must not see."""

    query: dns.message.Message
    hidden: HiddenMeshes = HiddenMeshes()
    has_record: bool = False

    def rewrite_answer(self, answer: bytes | None) -> bytes:
        final = final_answer(self.query, answer, self.hidden)
        return _nxdomain_to_nodata(self.query, final) if self.has_record else final


class ToResolvers(_FilteredQuery, frozen=True):
    """Forwards to the resolvers that this host's processes use."""


class ToDeviceDns(_FilteredQuery, frozen=True):
    """Forwards to the server configured as `deviceDns`."""


class ToPublicDns(_FilteredQuery, frozen=True):
    """Forwards to the server configured as `publicDns`."""


class ToInternetDns(_FilteredQuery, frozen=True):
    """Forwards to `internet_server`, which is never on this host or its LAN."""


def internet_server(public_dns: tuple[str, int] | None) -> tuple[str, int]:
    """The server configured as `publicDns` if it has a public address, or else the default."""
    if public_dns is None or is_private(public_dns[0]):
        return PUBLIC_DNS_SERVER, _DNS_PORT
    return public_dns


class ToExit(_FilteredQuery, frozen=True, kw_only=True):
    """Forwards to the exit node that this host uses, through `interface`."""

    interface: str


class ToOriginalServer(_FilteredQuery, frozen=True, kw_only=True):
    """Forwards to the server that an exit node's user had addressed, before its query was redirected to the daemon."""

    server: tuple[str, int]


def _nxdomain_to_nodata(query: dns.message.Message, answer: bytes) -> bytes:
    """Turn NXDOMAIN into NODATA. A resolver would conclude from NXDOMAIN that the name has no addresses, either."""
    return empty_response(query, dns.rcode.NOERROR).to_wire() if rcode_of(answer) is dns.rcode.NXDOMAIN else answer


class ToSplitDns(Struct, frozen=True):
    """Forwards to the servers that an admin of `mesh` has set for the split DNS `domain`."""

    query: dns.message.Message
    mesh: NamedMesh
    domain: DnsRecord
    may_learn: Callable[[IPv4Address | IPv6Address], bool] | None = None
    """For a guest: the addresses that her answer may have."""

    def rewrite_answer(self, answer: bytes | None, tcp: bool) -> bytes:
        """Translate the addresses in the answer. SERVFAIL if the server timed out, or its answer is malformed."""
        query = self.query
        try:
            response = dns.message.from_wire(answer or b"", raise_on_truncation=True)
            response.id = query.id
            response.flags &= ~dns.flags.AD
            for section in (response.answer, response.authority, response.additional):
                section[:] = self._rewrite_rrsets(section)
            if self.may_learn is not None and response.rcode() in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
                response = _only_addresses(query, response, self.may_learn)
            return response.to_wire(max_size=max_answer_size(query, tcp), prefer_truncation=True, want_shuffle=False)
        except dns.message.Truncated:
            response = empty_response(query, dns.rcode.NOERROR)
            response.flags |= dns.flags.TC
            return response.to_wire()
        except dns.exception.DNSException, ValueError:
            return empty_response(query, dns.rcode.SERVFAIL).to_wire()

    def _rewrite_rrsets(self, sets: Iterable[dns.rrset.RRset]) -> Iterator[dns.rrset.RRset]:
        for rrset in sets:
            records = [each for each in map(self._rewrite_record, rrset) if each is not None]
            if records:
                yield dns.rrset.from_rdata_list(rrset.name, rrset.ttl, records)

    def _rewrite_record(self, record: Rdata) -> Rdata | None:
        if isinstance(record, A):
            address = self.mesh.to_mapped_address(self.domain, IPv4Address(record.address))
            return A(record.rdclass, record.rdtype, str(address))
        if isinstance(record, AAAA):
            is_same_lan = self.mesh.is_reached_directly(self.domain.target)
            return record if is_same_lan or self.mesh.has_route_to(IPv6Address(record.address)) else None
        if isinstance(record, SVCBBase):
            return _without_address_hints(record)
        return None if record.rdtype in _DNSSEC_TYPES else record


ForwardedQuery = (
    ToSplitDns | ToUpstream | ToResolvers | ToDeviceDns | ToPublicDns | ToInternetDns | ToExit | ToOriginalServer
)


def _only_addresses(
    query: dns.message.Message, answer: dns.message.Message, may_learn: Callable[[IPv4Address | IPv6Address], bool]
) -> dns.message.Message:
    """An answer with only these addresses. It is never NXDOMAIN, so hidden names look like missing ones."""
    response = empty_response(query, dns.rcode.NOERROR)
    rrsets = [rrset for rrset in answer.answer if rrset.rdtype == query.question[0].rdtype]
    addresses = (record for rrset in rrsets for record in rrset if isinstance(record, A | AAAA))
    if records := [record for record in addresses if may_learn(ip_address(record.address))]:
        # The name in the question replaces a chain of CNAMEs, which would reveal further names.
        ttl = min(rrset.ttl for rrset in answer.answer)
        response.answer = [dns.rrset.from_rdata_list(query.question[0].name, ttl, records)]
    return response


def _without_address_hints(record: SVCBBase) -> Rdata:
    params = {key: value for key, value in record.params.items() if key not in _ADDRESS_HINTS}
    mandatory = params.pop(ParamKey.MANDATORY, None)
    if mandatory is not None:
        keys = [key for key in mandatory.keys if key not in _ADDRESS_HINTS]
        if keys:
            params[ParamKey.MANDATORY] = MandatoryParam(keys)
    return type(record)(record.rdclass, record.rdtype, record.priority, record.target, params)
