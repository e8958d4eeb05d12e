"""A message is read the same way, whatever the process has read before."""

import dns.message
import dns.rdata
import dns.rrset
import pytest
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType

from smeg.dns.dns_messages import addresses_in, parse_standard_query
from tests.helpers.child_calls import call_in_child

pytestmark = pytest.mark.slow


def _wire(rdclass: RdataClass, rdtype: RdataType, data: bytes) -> bytes:
    message = dns.message.make_query("example.org", rdtype)
    message.answer.append(dns.rrset.from_rdata("example.org.", 5, dns.rdata.GenericRdata(rdclass, rdtype, data)))
    return message.to_wire()


def _addresses_after_records_of_class_any() -> list[str]:
    found = []
    for rdtype, size in ((RdataType.A, 4), (RdataType.AAAA, 16)):
        parse_standard_query(_wire(RdataClass.ANY, rdtype, bytes(size)))
        found += addresses_in(parse_standard_query(_wire(RdataClass.IN, rdtype, bytes(size))))
    return found


def test_a_record_of_class_any_does_not_change_how_later_addresses_are_read() -> None:
    assert call_in_child(_addresses_after_records_of_class_any) == ["0.0.0.0", "::"]
