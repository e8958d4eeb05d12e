"""Rewrites a DNS answer so that it leads a device through its spare (`smeg/model/devices/failover.py`)."""

# dnspython's records have no type annotations.
# mypy: allow-untyped-calls

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

import dns.exception
import dns.flags
import dns.message
import dns.rrset
from dns.rdata import Rdata
from dns.rdtypes.IN.A import A
from dns.rdtypes.IN.AAAA import AAAA

from smeg.dns.dns_messages import MAX_TCP_SIZE
from smeg.model.devices.failover import in_spare_range


def through_spare(raw: bytes, network: IPv4Network, overlay: IPv6Network) -> bytes:
    """Move the mesh's IPv4 addresses into the spare's range, and drop its IPv6 addresses, which lead to the first peer.
    An answer without either stays as it is."""
    try:
        answer = dns.message.from_wire(raw)
    except dns.exception.DNSException, ValueError:
        return raw  # A truncated answer may end within a record. The device asks again over TCP.

    def usable(rrset: dns.rrset.RRset) -> Iterator[Rdata]:
        for record in rrset:
            if isinstance(record, A) and IPv4Address(record.address) in network:
                yield A(record.rdclass, record.rdtype, str(in_spare_range(IPv4Address(record.address))))
            elif not (isinstance(record, AAAA) and IPv6Address(record.address) in overlay):
                yield record

    has_changed = False
    for section in (answer.answer, answer.additional):
        for rrset in list(section):
            records = list(usable(rrset))
            if records == list(rrset):
                continue
            has_changed = True
            at = section.index(rrset)
            # Nothing may cache these addresses, because they stop working when the first peer returns.
            section[at : at + 1] = [dns.rrset.from_rdata_list(rrset.name, 0, records)] if records else []
    if not has_changed:
        return raw
    answer.flags &= ~dns.flags.AD
    return answer.to_wire(max_size=MAX_TCP_SIZE, want_shuffle=False)
