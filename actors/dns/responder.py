"""Answers DNS queries authoritatively from a `Zone` (RFC 1035, 2308, 6891, 8482). No query makes it raise.

Answers are cached until the zone changes, because dnspython alone would reach only a small part of `RATE`.
"""

# dnspython's constructors of records have no type annotations.
# mypy: allow-untyped-calls

from collections.abc import Callable, Iterable
from ipaddress import IPv4Address, IPv6Address
from itertools import islice

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rrset
from dns.rdata import Rdata
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType
from dns.rdtypes.ANY.CNAME import CNAME
from dns.rdtypes.ANY.NS import NS
from dns.rdtypes.ANY.PTR import PTR
from dns.rdtypes.ANY.SOA import SOA
from dns.rdtypes.ANY.TXT import TXT
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA
from dns.rdtypes.IN.SRV import SRV

from smeg.dns.dns_messages import MAX_UDP_SIZE, TTL, error_header, labels_of, max_answer_size, query_flags
from smeg.dns.zone import Data, LookupResult, ServiceLocation, Target, Texts, Zone
from smeg.dns.zone_meshes import Name
from smeg.util.rate_limits import TokenBucket

CONTACT: Name = ("nobody", "invalid")  # The mailbox in the SOA record.
RATE = 40_000.0
"""Queries per second that are answered, if all answers are cached."""
BURST = 40_000.0
UNCACHED_COST = 20.0
"""The tokens that building a new answer costs. A cached answer costs one."""
SERVICE_COST = 2.0
"""The additional tokens for each SRV record in a new answer. A service may have thousands."""
MAX_CACHED = 8192
"""Answers in the cache. None is longer than `MAX_UDP_SIZE`."""
MAX_CACHED_QUERY = 300
"""Bytes of the longest query whose answer is cached."""
_ID_SIZE = 2
_MIN_SRV_SIZE = 20
"""Bytes of the shortest SRV record."""
_IN = RdataClass.IN
_POINTER_TYPES = {RdataType.CNAME: CNAME, RdataType.NS: NS, RdataType.PTR: PTR}


class Responder:
    def __init__(self, zone: Zone, find: Callable[[Name], LookupResult | None] | None = None) -> None:
        """`find` replaces the lookup of the zone."""
        self._zone = zone
        self._find = find or zone.find
        self._version = zone.version
        self._cache: dict[tuple[bool, bytes], bytes] = {}
        """The answers, by transport (True for TCP) and query. Queries and answers are stored without their id."""
        self._rate_limit = TokenBucket(RATE, BURST)
        self.query_count = 0
        self.dropped = 0
        """Queries that the rate limit has dropped."""

    def answer(self, query: bytes, tcp: bool, now: float) -> bytes | None:
        """The answer to a query. None if the bytes are not a query, or if queries arrive faster than `RATE`."""
        self.query_count += 1
        if not self._rate_limit.take(now):
            self.dropped += 1
            return None
        if self._version != self._zone.version or len(self._cache) >= MAX_CACHED:
            self._cache.clear()
            self._version = self._zone.version
        key = (tcp, query[_ID_SIZE:])
        answer = self._cache.get(key)
        if answer is None:
            self._rate_limit.spend(now, UNCACHED_COST - 1)
            built = self._make_answer(query, tcp, now)
            if built is None:
                return None
            answer = built[_ID_SIZE:]
            if len(query) <= MAX_CACHED_QUERY and len(built) <= MAX_UDP_SIZE:
                self._cache[key] = answer
        return query[:_ID_SIZE] + answer

    def _make_answer(self, raw: bytes, tcp: bool, now: float) -> bytes | None:
        flags = query_flags(raw)
        if flags is None:
            return None
        if dns.opcode.from_flags(flags) != dns.opcode.QUERY:
            return error_header(flags, dns.rcode.NOTIMP)
        try:
            query = dns.message.from_wire(raw)
            # Padding is only for encrypted transports (RFC 7830, 6). dnspython adds it after truncating, so the answer
            # could become too long.
            response = dns.message.make_response(query, our_payload=MAX_UDP_SIZE, pad=0)
            max_size = max_answer_size(query, tcp)
            self._populate(response, query, max_size, now)
        except dns.exception.DNSException, ValueError:
            return error_header(flags, dns.rcode.FORMERR)
        return response.to_wire(max_size=max_size, prefer_truncation=True, want_shuffle=False)

    def _populate(self, response: dns.message.Message, query: dns.message.Message, max_size: int, now: float) -> None:
        """Put the records and the rcode into `response`. Raises `DNSException` if the question is not valid."""
        if query.edns > 0:
            response.set_rcode(dns.rcode.BADVERS)
            return
        if len(query.question) != 1 or query.question[0].rdtype in (RdataType.OPT, RdataType.TSIG, RdataType.TKEY):
            raise dns.exception.FormError
        (question,) = query.question
        kind = question.rdtype
        found = self._find(labels_of(question.name))
        is_transfer = kind in (RdataType.AXFR, RdataType.IXFR, RdataType.MAILA, RdataType.MAILB)
        if found is None or is_transfer or question.rdclass not in (_IN, RdataClass.ANY):
            response.set_rcode(dns.rcode.REFUSED)
            return
        response.flags |= dns.flags.AA
        if not found.exists:
            response.set_rcode(dns.rcode.NXDOMAIN)
        if found.cname is None:
            self._fill_sections(response, question.name, found, max_size, now)
            return
        response.answer = [_rrset(question.name, RdataType.CNAME, [Target(found.cname)])]
        if kind not in (RdataType.CNAME, RdataType.ANY):
            # A target outside this zone gets no records, and the SOA of the alias.
            target = self._find(found.cname) or found
            self._fill_sections(response, _name(found.cname), target, max_size, now)

    def _fill_sections(
        self, response: dns.message.Message, owner: dns.name.Name, found: LookupResult, max_size: int, now: float
    ) -> None:
        """Add the records of `owner` that the question asks for, or else the SOA. SRV records cost extra tokens."""
        self._rate_limit.spend(now, SERVICE_COST * len(found.records.get("SRV", ())))
        max_records = max_size // _MIN_SRV_SIZE + 1
        answers = self._answers(owner, found, response.question[0].rdtype, max_records)
        response.answer += answers
        if not answers:
            response.authority = [self._soa(found.apex)]
        elif any(rrset.rdtype == RdataType.SRV for rrset in answers):
            addresses = islice(found.additional.items(), max_records)
            response.additional = [_rrset(_name(each), RdataType.AAAA, [address]) for each, address in addresses]

    def _answers(
        self, owner: dns.name.Name, found: LookupResult, kind: RdataType, max_records: int
    ) -> list[dns.rrset.RRset]:
        """Build the answer section. The owner name is spelled as in the question, because some resolvers check that.
        SRV records beyond `max_records` cannot fit into the answer, and are not built."""
        answers = []
        for text, data in found.records.items():
            type_ = RdataType.from_text(text)
            if kind not in (RdataType.ANY, type_):
                continue
            if type_ == RdataType.SRV:
                # dnspython leaves out a whole set that does not fit. This way a truncated answer has as many as fit.
                answers += [_rrset(owner, type_, [each]) for each in data[:max_records]]
            else:
                answers.append(_rrset(owner, type_, data))
        if kind in (RdataType.ANY, RdataType.SOA) and labels_of(owner) == found.apex:
            soa = self._soa(found.apex)
            soa.name = owner
            answers.append(soa)
        return answers

    def _soa(self, apex: Name) -> dns.rrset.RRset:
        serial = self._zone.version & 0xFFFFFFFF
        # Nobody transfers the zone. So only the minimum matters: for how long negative answers may be cached.
        server = _name(self._zone.nameserver_name)
        contact = _name(CONTACT)
        soa = SOA(_IN, RdataType.SOA, server, contact, serial, refresh=3600, retry=600, expire=86400, minimum=TTL)
        return dns.rrset.from_rdata(_name(apex), TTL, soa)


def _name(labels: Name) -> dns.name.Name:
    return dns.name.Name((*(label.encode("latin-1") for label in labels), b""))


def _rrset(owner: dns.name.Name, kind: RdataType, records: Iterable[Data]) -> dns.rrset.RRset:
    return dns.rrset.from_rdata_list(owner, TTL, [_rdata(kind, data) for data in records])


def _rdata(kind: RdataType, data: Data) -> Rdata:
    match data:
        case IPv4Address():
            return A(_IN, kind, str(data))
        case IPv6Address():
            return AAAA(_IN, kind, str(data))
        case ServiceLocation(port, target):
            return SRV(_IN, kind, priority=0, weight=0, port=port, target=_name(target))
        case Texts(strings):
            return TXT(_IN, kind, strings)
        case Target(name):
            return _POINTER_TYPES[kind](_IN, kind, _name(name))
