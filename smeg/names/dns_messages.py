"""Turns the bytes of a DNS query into those of the answer (RFC 1035, 2308, 6891, 8482). No query raises an exception.

Answers are cached until the zone changes. Most queries are repeated, and reading a query takes far longer than a
look-up in the cache. The sockets are elsewhere.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdata
import dns.rdataclass

# dnspython would import these only when it first needs them. By then an upgrade may have replaced the files.
import dns.rdtypes.ANY.NS
import dns.rdtypes.ANY.OPT
import dns.rdtypes.ANY.PTR
import dns.rdtypes.ANY.SOA
import dns.rdtypes.ANY.TXT
import dns.rdtypes.IN.A
import dns.rdtypes.IN.AAAA
import dns.rdtypes.IN.SRV
import dns.rrset
from dns.rdatatype import RdataType

from smeg.allowance import Allowance
from smeg.names.zone import Data, Found, Name, Server, Target, Texts, Zone

NOBODY: Name = ("nobody", "invalid")
"""The contact address of the zone, in its SOA record."""
TTL = 5
"""seconds for which answers may be cached, also negative ones. Short, because a member may die at any moment."""
LARGEST = 1232
"""bytes of an answer over UDP. This size passes every IPv6 link without being fragmented."""
SMALLEST = 512
"""bytes of an answer over UDP if the client does not say how much it accepts (RFC 1035, 4.2.1)."""
LARGEST_TCP = 65535
RATE, BURST = 40_000.0, 40_000.0
"""Queries per second that are answered, and queries at once, if all answers are cached."""
UNCACHED_COST = 20.0
"""The number of cached answers that cost as much as making a new one."""
MAX_CACHED = 8192
"""cached answers, to queries of at most `MAX_CACHED_QUERY`."""
MAX_CACHED_QUERY = 300

_HEADER = 12
_RESPONSE, _OPCODE, _RECURSION_DESIRED = 0x8000, 0x7800, 0x0100
_IN = dns.rdataclass.IN


class Responder:
    """Answers queries from one zone."""

    def __init__(self, zone: Zone) -> None:
        self._zone = zone
        self._version = zone.version
        self._cache: dict[tuple[bool, bytes], bytes] = {}

        self._allowance = Allowance(RATE, BURST)
        self.asked = 0
        self.dropped = 0
        """Queries that got no answer, because there were too many."""

    def answer(self, query: bytes, tcp: bool, now: float) -> bytes | None:
        """The answer, over TCP with at most 64 KiB. None if this is not a query, or if there are more than `RATE`."""
        self.asked += 1
        if not self._allowance.take(now):
            self.dropped += 1
            return None
        if self._version != self._zone.version or len(self._cache) >= MAX_CACHED:
            self._cache.clear()
            self._version = self._zone.version
        key = (tcp, query[2:])
        answer = self._cache.get(key)
        if answer is None:
            self._allowance.spend(now, UNCACHED_COST - 1)
            made = self._make(query, tcp)
            if made is None:
                return None
            answer = made[2:]
            if len(query) <= MAX_CACHED_QUERY:
                self._cache[key] = answer
        return query[:2] + answer

    def _make(self, raw: bytes, tcp: bool) -> bytes | None:
        if len(raw) < _HEADER:
            return None
        flags = int.from_bytes(raw[2:4], "big")
        if flags & _RESPONSE:
            # Otherwise two servers could answer each other for ever.
            return None
        if flags & _OPCODE:
            return _bare(raw, flags, dns.rcode.NOTIMP)
        try:
            query = dns.message.from_wire(raw)
            response = dns.message.make_response(query, our_payload=LARGEST)
            room = LARGEST_TCP if tcp else min(max(SMALLEST, query.payload), LARGEST)
            self._fill(response, query)
        except (dns.exception.DNSException, ValueError):
            return _bare(raw, flags, dns.rcode.FORMERR)
        return _packed(response, room)

    def _fill(self, response: dns.message.Message, query: dns.message.Message) -> None:
        """Raises `DNSException` if the question is not valid."""
        if query.edns > 0:
            response.set_rcode(dns.rcode.BADVERS)
            return
        if len(query.question) != 1:
            raise dns.exception.FormError
        question = query.question[0]
        kind = question.rdtype
        if kind in (RdataType.OPT, RdataType.TSIG, RdataType.TKEY):
            raise dns.exception.FormError
        name = tuple(label.decode("latin-1").lower() for label in question.name.labels[:-1])
        found = self._zone.find(name)
        transfer = kind in (RdataType.AXFR, RdataType.IXFR, RdataType.MAILA, RdataType.MAILB)
        if found is None or transfer or question.rdclass not in (_IN, dns.rdataclass.ANY):
            response.set_rcode(dns.rcode.REFUSED)
            return
        response.flags |= dns.flags.AA
        if not found.exists:
            response.set_rcode(dns.rcode.NXDOMAIN)
        owner = question.name
        if found.cname is not None:
            response.answer = [_rrset(owner, RdataType.CNAME, [Target(found.cname)])]
            if kind in (RdataType.CNAME, RdataType.ANY):
                return
            name, owner = found.cname, _name(found.cname)
            found = self._zone.find(name) or found
        answers = self._answers(owner, found, kind, name)
        response.answer += answers
        if not answers:
            response.authority = [self._soa(found.apex)]
        elif any(rrset.rdtype == RdataType.SRV for rrset in answers):
            response.additional = [_rrset(_name(each), RdataType.AAAA, [at]) for each, at in found.additional.items()]

    def _answers(self, owner: dns.name.Name, found: Found, kind: RdataType, name: Name) -> list[dns.rrset.RRset]:
        """The owner name is spelled as in the question, because some resolvers check that."""
        answers = [
            _rrset(owner, type_, data)
            for type_, data in ((RdataType.from_text(text), data) for text, data in found.records.items())
            if kind in (RdataType.ANY, type_)
        ]
        if name == found.apex and kind in (RdataType.ANY, RdataType.SOA):
            soa = self._soa(found.apex)
            soa.name = owner
            answers.append(soa)
        return answers

    def _soa(self, apex: Name) -> dns.rrset.RRset:
        serial = self._zone.version & 0xFFFFFFFF
        # Nobody transfers the zone. So only the minimum matters: for how long negative answers may be cached.
        numbers = struct.pack("!5I", serial, 3600, 600, 86400, TTL)
        return _rrset(_name(apex), RdataType.SOA, [_wire(self._zone.server) + _wire(NOBODY) + numbers])


def _bare(raw: bytes, flags: int, rcode: int) -> bytes:
    """An answer with only a header, which has the error code."""
    kept = flags & (_OPCODE | _RECURSION_DESIRED)
    return raw[:2] + (_RESPONSE | kept | rcode).to_bytes(2, "big") + bytes(8)


def _packed(response: dns.message.Message, room: int) -> bytes:
    """Pack the response into `room` bytes. If it does not fit, leave out the additional section. If it still does not
    fit, leave out everything and set the flag for truncated answers."""
    try:
        return response.to_wire(max_size=room, want_shuffle=False)
    except dns.exception.TooBig:
        response.additional = []
    try:
        return response.to_wire(max_size=room, want_shuffle=False)
    except dns.exception.TooBig:
        response.answer, response.authority = [], []
        response.flags |= dns.flags.TC
        return response.to_wire(max_size=room, want_shuffle=False)


def _name(labels: Name) -> dns.name.Name:
    return dns.name.Name((*(label.encode("latin-1") for label in labels), b""))


def _wire(name: Name) -> bytes:
    return _name(name).to_wire() or b""


def _rrset(owner: dns.name.Name, kind: RdataType, data: Iterable[Data | bytes]) -> dns.rrset.RRset:
    packed = [each if isinstance(each, bytes) else _data(each) for each in data]
    found = [dns.rdata.from_wire(_IN, kind, each, 0, len(each)) for each in packed]
    return dns.rrset.from_rdata_list(owner, TTL, found)


def _data(data: Data) -> bytes:
    match data:
        case IPv6Address() | IPv4Address():
            return data.packed
        case Server(port, target):
            return struct.pack("!3H", 0, 0, port) + _wire(target)
        case Texts(strings):
            return b"".join(bytes([len(each)]) + each for each in strings)
        case Target(name):
            return _wire(name)
