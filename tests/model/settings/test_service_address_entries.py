"""The value of the setting for service addresses, which any admin of any later release may sign."""

import json
import zlib
from ipaddress import IPv4Address

import pytest

from smeg.model.settings.health_checks import HealthCheck
from smeg.model.settings.service_addresses import PortRange, ServiceAddress, pack, unpack

PORTS = PortRange("udp", 7000, 7010), PortRange("tcp", 53, 53), PortRange("udp", 53, 53)
CHECK = HealthCheck(path="/healthz")
WIKI = ServiceAddress("wiki", IPv4Address("10.7.191.9"), (b"a" * 32, b"b" * 32), PORTS, CHECK, since=1_800_000_000)
ENTRIES = {("wiki", (b"admin", 3)): WIKI}


def with_fields(**fields):
    (entry,) = json.loads(zlib.decompress(pack(ENTRIES)))
    return zlib.compress(json.dumps([entry | fields]).encode())


def test_an_entry_survives_packing_and_unknown_fields():
    assert unpack(with_fields(weights=[1, 2])) == ENTRIES


def test_ports_are_shown_as_they_were_given_and_the_first_tcp_port_is_checked():
    assert (WIKI.port_texts, WIKI.check_port) == (["7000-7010/udp", "53"], 53)


@pytest.mark.parametrize(
    "fields",
    [
        {"key": "a.b"}, {"address": "fd00::1"}, {"providers": ["YQ=="]}, {"ports": []}, {"ports": [["tcp", 0, 1]]},
        {"ports": [["tcp", 2, 1]]}, {"ports": [["icmp", 1, 1]]}, {"check": "/ HTTP/1.0\r\n"}, {"check": "/\n"},
    ],
)  # fmt: skip
def test_a_malformed_entry_is_not_read(fields):
    assert unpack(with_fields(**fields)) is None
