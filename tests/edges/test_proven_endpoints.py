"""The endpoints at which a member is dialled back: only on the link from which the member has connected. These tests
dial nothing."""

from ipaddress import ip_network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.gossip.edges.proven_endpoints import UnderlayView, proven_endpoints
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.interfaces import LocalNetworks
from tests.helpers.builders import QUICK

OWN, NEIGHBOUR, IN_MESH = "192.168.1.2", "192.168.1.3", "fd62:9d3f:20f1:4d0::1"
AROUND = UnderlayView(
    LocalNetworks(frozenset({OWN}), (ip_network("192.168.1.0/24"),)),
    lambda place: ":" not in place.host,
    lambda host: host == IN_MESH,
)
FAR, FARTHER, FAR_IPV6, TEMPORARY = "8.8.4.4", "9.9.9.9", "2620:fe::9", "2620:fe::6d1c:77ff:fe02:9"
HOSTS = [
    FAR,
    FARTHER,
    FAR_IPV6,
    TEMPORARY,
    OWN,
    NEIGHBOUR,
    IN_MESH,
    "127.0.0.1",
    "::1",
    "169.254.7.7",
    "fe80::1",
    "0.0.0.0",
]
PLACES = st.lists(st.builds(Endpoint, st.sampled_from(HOSTS), st.integers(1, 65535)), max_size=8)


@QUICK
@given(st.sampled_from([*HOSTS, "", "nonsense", f"::ffff:{FAR}"]), PLACES)
def test_no_address_is_dialled_but_on_the_link_from_which_the_member_comes(
    source: str, published: list[Endpoint]
) -> None:
    found = proven_endpoints(source, published, AROUND).endpoints
    assert {place.port for place in found} <= {place.port for place in published}
    link = {FAR_IPV6, TEMPORARY}
    assert all(place.host in (link if source in link else {source.removeprefix("::ffff:")}) for place in found)
    assert not {place.host for place in found} - {FAR, FARTHER, FAR_IPV6, TEMPORARY, NEIGHBOUR}


@pytest.mark.parametrize(
    ("source", "published", "dialled", "conclusive", "outside"),
    [
        (FAR, [FAR], True, True, True),
        (NEIGHBOUR, [NEIGHBOUR, "192.168.9.9"], True, True, False),
        # The member may be at the other endpoint.
        (FAR, [FAR, FARTHER], True, False, True),
        (FAR, ["home.example.net"], True, False, True),
        # The host has IPv4 and IPv6, and a firewall closes both.
        (FAR_IPV6, [FAR_IPV6, FAR], True, True, True),
        # A laptop at home connects from a temporary address, because it uses IPv6 privacy extensions.
        (TEMPORARY, ["192.168.1.9", FAR_IPV6], True, True, True),
        # The member is behind a NAT, which may forward its ports.
        (FAR, ["192.168.1.9"], True, True, True),
        (FAR, [FARTHER], True, False, True),
        # This host has no route to the IPv6 address.
        (FAR, ["192.168.1.9", FAR_IPV6], True, True, True),
        # The connection comes through a mesh, or from this host itself.
        (IN_MESH, [IN_MESH], False, False, False),
        (OWN, [OWN], False, False, False),
        ("127.0.0.1", ["127.0.0.1"], False, False, False),
    ],
)
def test_when_silence_there_means_that_it_cannot_be_dialled(
    source: str, published: list[str], dialled: bool, conclusive: bool, outside: bool
) -> None:
    found = proven_endpoints(source, [Endpoint(host, 51800) for host in published], AROUND)
    assert (bool(found.endpoints), found.conclusive, found.outside) == (dialled, conclusive, outside)


def test_a_host_behind_a_nat_is_dialled_at_the_ports_that_it_publishes() -> None:
    found = proven_endpoints(FAR, [Endpoint("10.0.0.5", 51800), Endpoint("10.9.0.5", 51800)], AROUND)
    assert (found.endpoints, found.unpublished) == ((Endpoint(FAR, 51800),), FAR)
    assert proven_endpoints(FAR, [Endpoint(FAR, 51800)], AROUND).unpublished == ""
    # The member's router is a neighbour of this host.
    beside = proven_endpoints(NEIGHBOUR, [Endpoint("10.0.0.5", 51800)], AROUND)
    assert (beside.endpoints, beside.unpublished, beside.outside) == ((Endpoint(NEIGHBOUR, 51800),), NEIGHBOUR, True)
