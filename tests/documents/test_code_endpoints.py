"""Where a member is dialled if its short code was answered at an address that it does not publish."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.code_endpoints import gossip_endpoints, tunnel_endpoints
from smeg.documents.endpoints import Endpoint
from tests.helpers.builders import QUICK

GOSSIP, TUNNEL = Endpoint("10.0.0.5", 51800), Endpoint("10.0.0.5", 51820)
PLACES = st.builds(
    Endpoint, st.sampled_from(["203.0.113.7", "2001:db8::7", "home.example.net", "10.0.0.5"]), st.integers(1, 65535)
)


def test_the_ports_of_a_member_are_expected_at_the_address_that_was_typed() -> None:
    found = Endpoint("home.example.net", 51820)
    assert gossip_endpoints(found, (GOSSIP,)) == (Endpoint("home.example.net", 51800), GOSSIP)
    assert tunnel_endpoints(found, (TUNNEL,)) == (found, TUNNEL)
    assert gossip_endpoints(None, (GOSSIP,)) == (GOSSIP,)


def test_a_router_may_shift_all_ports_alike() -> None:
    found = Endpoint("203.0.113.7", 51830)
    assert Endpoint("203.0.113.7", 51810) in gossip_endpoints(found, (GOSSIP,))
    assert tunnel_endpoints(found, (TUNNEL,))[0] == found


@QUICK
@given(PLACES, st.lists(PLACES, max_size=8))
def test_published_endpoints_are_kept_and_none_is_named_twice(found: Endpoint, published: list[Endpoint]) -> None:
    for endpoints in (gossip_endpoints(found, tuple(published)), tunnel_endpoints(found, tuple(published))):
        assert set(published) <= set(endpoints)
        assert len(set(endpoints)) == len(endpoints)
        assert all(0 < endpoint.port < 65536 for endpoint in endpoints)
        assert {endpoint.host for endpoint in endpoints} <= {found.host, *(endpoint.host for endpoint in published)}
        assert bool(endpoints) == bool(published)
