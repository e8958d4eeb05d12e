"""A disabled device resolves only public names, and only at a public server."""

from __future__ import annotations

import pytest

from actors.dns.forwarding import internet_server
from actors.dns.query_routing import DisabledDevice
from smeg.dns.exit_queries import all_meshes_hidden
from tests.dns.named_meshes import HOME
from tests.dns.office import zone_with
from tests.dns.test_query_routing import ACCEPTED, GIVEN, answerer


def test_all_that_belongs_to_a_mesh_is_denied_alike() -> None:
    zone = zone_with(*GIVEN, accepted=ACCEPTED)
    device = DisabledDevice(all_meshes_hidden(zone))
    of_mesh = ["web.home.smeg", "nobody.home.smeg", "nas.office.lan", "wiki.office.lan", "a.example.org", "tv.local"]
    of_mesh += [network[7].reverse_pointer for network in zone.started[HOME.id].networks]
    assert {answerer(device, name, kind) for name in of_mesh for kind in ("A", "PTR", "MX")} == {"NXDOMAIN"}
    assert {answerer(device, name) for name in ("example.com", "1.2.0.192.in-addr.arpa")} == {"ToInternetDns"}


@pytest.mark.parametrize("host", ["127.0.0.53", "192.168.1.1", "100.100.100.100", "fd00::53", "::1"])
def test_a_private_server_is_not_asked(host: str) -> None:
    assert internet_server((host, 53)) == internet_server(None) == ("9.9.9.9", 53)


def test_a_public_server_is_asked() -> None:
    assert internet_server(("203.0.113.53", 5353)) == ("203.0.113.53", 5353)
