"""The value of the setting with the DNS records. `tests/mesh/admin/test_giving_names.py` has admins that disagree."""

import zlib
from ipaddress import IPv6Address
from random import Random

import pytest

from smeg.documents.signed_settings import MAX_VALUE_BYTES
from smeg.model.settings import split_dns_options
from smeg.model.settings.dns_records import MAX_NAMES, DnsRecord
from smeg.model.settings.name_merging import MAX_REMOVED, RecordWrite, pack, packed_target, unpack
from tests.helpers.builders import WALL


def test_the_most_names_fit_even_if_each_is_random_and_has_its_own_member() -> None:
    random, decisions = Random(1), {}
    for number in range(MAX_NAMES + MAX_REMOVED):
        key = f"{random.randbytes(15).hex()}.example.org."
        name = DnsRecord(key, random.randbytes(32)) if number < MAX_NAMES else None
        decisions[key] = RecordWrite(key, name, (bytes([number % 8]) * 32, number), WALL + random.randrange(10**7))
    assert len(pack(decisions)) < MAX_VALUE_BYTES
    assert unpack(pack(decisions)) == decisions


@pytest.mark.parametrize("key", ["", ".", "*.", "*", "Wiki", "a b", "a\n", "a..", "web.work.smeg.", "localhost."])
def test_a_version_with_an_impossible_name_is_not_read(key: str) -> None:
    assert unpack(pack({key: RecordWrite(key, DnsRecord(key, bytes(32)), (b"a", 1), WALL)})) is None


@pytest.mark.parametrize(
    "text", [b"", b"[" * 5000, b'{"admins":[],"targets":[],"names":[["a",0,false,0,1,1]]}'], ids=len
)
def test_a_damaged_version_is_not_read(text: bytes) -> None:
    assert unpack(text) is unpack(zlib.compress(text)) is None


@pytest.mark.parametrize("field", [b'"port":0', b'"site":"a.b"', b'"second":{"address":"::1"}', b'"second":['])
def test_damaged_details_of_a_forwarded_domain_are_not_read(field: bytes) -> None:
    entry = b'[{"key":"lan.","admin":"","version":1,%s}]'
    assert split_dns_options.unpack(zlib.compress(entry % b'"port":1'))
    assert split_dns_options.unpack(zlib.compress(entry % field)) is None


def test_a_bridged_address_is_stored_in_the_place_of_a_key() -> None:
    address = IPv6Address("fd12:3456::7")
    as_key = packed_target(address).member
    assert len(as_key) == 32
    stored = pack({"erp": RecordWrite("erp", DnsRecord("erp", as_key), (b"a", 1), WALL)})
    assert unpack(stored) == {"erp": RecordWrite("erp", DnsRecord("erp", address), (b"a", 1), WALL)}
