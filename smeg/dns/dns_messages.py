"""Parses DNS queries, and builds empty responses and probes, for the DNS servers and forwarders (RFC 1035, 6891)."""

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdata
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA

from smeg.dns.zone_meshes import Name

TTL = 5
"""Seconds for which answers may be cached, including negative ones. Short, because a member may fail at any moment."""
MAX_UDP_SIZE = 1232
"""Bytes of an answer over UDP. This size passes every IPv6 link without being fragmented."""
DEFAULT_UDP_SIZE = 512
"""Bytes of an answer over UDP if the client does not say how much it accepts (RFC 1035, 4.2.1)."""
MAX_TCP_SIZE = 65535
_HEADER_SIZE = 12
_RECURSION_AVAILABLE = 0x80
"""A bit in the fourth byte of a DNS message."""

# dnspython loads a type when it first meets it. A record of class ANY would make it opaque for the whole process.
dns.rdata.load_all_types()  # type: ignore[no-untyped-call]


def query_flags(raw: bytes) -> dns.flags.Flag | None:
    """The flags of a query. None for a short packet, and for a response: answering that could start an endless loop."""
    flags = dns.flags.Flag(int.from_bytes(raw[2:4], "big"))
    return None if len(raw) < _HEADER_SIZE or flags & dns.flags.QR else flags


def parse_standard_query(raw: bytes) -> dns.message.Message | None:
    flags = query_flags(raw)
    if flags is None or dns.opcode.from_flags(flags) != dns.opcode.QUERY:
        return None
    try:
        query = dns.message.from_wire(raw)
    except dns.exception.DNSException, ValueError:
        return None
    return query if len(query.question) == 1 else None


def query_name(raw: bytes) -> Name:
    """The name in a query's question, read without parsing the whole query. Empty if there is none."""
    try:
        return labels_of(dns.name.from_wire(raw, _HEADER_SIZE)[0])
    except dns.exception.DNSException:
        return ()


def labels_of(name: dns.name.Name) -> Name:
    return tuple(label.decode("latin-1").lower() for label in name.labels[:-1])


def addresses_in(response: dns.message.Message) -> list[str]:
    return [record.address for rrset in response.answer for record in rrset if isinstance(record, A | AAAA)]


def max_answer_size(query: dns.message.Message, tcp: bool) -> int:
    return MAX_TCP_SIZE if tcp else min(max(DEFAULT_UDP_SIZE, query.payload), MAX_UDP_SIZE)


def empty_response(query: dns.message.Message, rcode: dns.rcode.Rcode) -> dns.message.Message:
    response = dns.message.make_response(query, recursion_available=True, our_payload=MAX_UDP_SIZE, pad=0)
    response.set_rcode(rcode)
    return response


def rcode_of(answer: bytes) -> dns.rcode.Rcode:
    return dns.rcode.from_flags(int.from_bytes(answer[2:4]), 0)


def with_recursion_available(answer: bytes | None) -> bytes | None:
    """Set the flag RA, because some resolvers distrust a server without it."""
    return answer[:3] + bytes([answer[3] | _RECURSION_AVAILABLE]) + answer[4:] if answer else answer


def fresh_query(query: dns.message.Message) -> bytes:
    """The same question for a health probe, with a new id and without the flags and options of the original client."""
    (question,) = query.question
    return dns.message.make_query(question.name, question.rdtype).to_wire()


def error_header(flags: dns.flags.Flag, rcode: dns.rcode.Rcode) -> bytes:
    """The answer to a query that cannot be read: only a header with the error code. The caller sets the id."""
    response = dns.message.Message(id=0)
    response.flags = dns.flags.QR | (flags & dns.flags.RD)
    response.set_opcode(dns.opcode.from_flags(flags))
    response.set_rcode(rcode)
    return response.to_wire()
