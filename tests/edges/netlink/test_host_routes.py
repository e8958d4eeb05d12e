"""Whether a host reaches the networks that its node offers, and how directly."""

from ipaddress import IPv6Address, IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.edges.netlink.host_routes import Coverage, route_coverage
from smeg.model.host_setup.kernel_routing import ListedRoute
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.probing import FAILURE_THRESHOLD, PROBE_INTERVAL, RECOVERED_AFTER, OfferedNetworks
from tests.helpers.builders import QUICK

OFFICE, SITES = IPv6Network("2001:db8:7::/64"), IPv6Network("2001:db8::/32")
UNREACHABLE, OWN_ADDRESS = "unreachable", "local"


def route(prefix: str, device: str, kind: str = "unicast") -> ListedRoute:
    return ListedRoute(IPv6Network(prefix), device, kind=kind)


@pytest.mark.parametrize(
    ("routes", "offered", "now", "if_linked"),
    [
        ([], OFFICE, Coverage.NONE, Coverage.NONE),
        ([route("2001:db8:7::/64", "lan")], OFFICE, Coverage.WHOLE, Coverage.WHOLE),
        ([route("2001:db8::/32", "lan")], OFFICE, Coverage.WHOLE, Coverage.WHOLE),
        ([route("2001:db8:7::/64", "unplugged")], OFFICE, Coverage.NONE, Coverage.WHOLE),
        ([route("2001:db8:7::/64", "smeg-home")], OFFICE, Coverage.NONE, Coverage.NONE),
        ([route("2001:db8:7::/64", "lo", UNREACHABLE)], OFFICE, Coverage.NONE, Coverage.NONE),
        ([route("2001:db8:7::1/128", "lan", OWN_ADDRESS)], OFFICE, Coverage.INCONCLUSIVE, Coverage.INCONCLUSIVE),
        (
            [route("::/0", "eth0"), route("::/0", "lo", UNREACHABLE)],
            OFFICE,
            Coverage.INCONCLUSIVE,
            Coverage.INCONCLUSIVE,
        ),
        ([route("::/0", "eth0"), route("2001:db8:7::/64", "unplugged")], OFFICE, Coverage.INCONCLUSIVE, Coverage.WHOLE),
        (
            [route("2001:db8:7::/64", "lan"), route("2001:db8:8::/64", "unplugged")],
            SITES,
            Coverage.PARTLY,
            Coverage.PARTLY,
        ),
        ([route("::/0", "eth0")], DEFAULT_ROUTE, Coverage.WHOLE, Coverage.WHOLE),
        ([route("2001:db8:7::/64", "lan")], DEFAULT_ROUTE, Coverage.INCONCLUSIVE, Coverage.INCONCLUSIVE),
        ([route("fe80::/64", "eth0"), route("ff00::/8", "eth0")], DEFAULT_ROUTE, Coverage.NONE, Coverage.NONE),
    ],
)
def test_only_routes_of_the_host_itself_count_and_only_where_there_is_a_link(
    routes: list[ListedRoute], offered: IPv6Network, now: Coverage, if_linked: Coverage
) -> None:
    table = [*routes, route("2001:db8:9::/64", "eth1")] if offered == OFFICE else routes
    found = route_coverage(table, frozenset({offered}), {"unplugged": False, "lan": True})
    assert found.get(offered, (Coverage.NONE, Coverage.NONE)) == (now, if_linked)


prefixes = st.builds(
    lambda bits, length: IPv6Network((IPv6Address(bits << 96), length), strict=False),
    st.integers(0x20010DB0, 0x20010DBF),
    st.integers(24, 32),
)


@QUICK
@given(prefixes, st.lists(prefixes, max_size=5))
def test_a_network_is_reached_whole_if_one_route_holds_all_of_it(
    offered: IPv6Network, routes: list[IPv6Network]
) -> None:
    found = route_coverage([route(str(each), "lan") for each in routes], frozenset({offered}), {})
    whole = any(offered.subnet_of(each) for each in routes)
    partly = any(each.overlaps(offered) for each in routes)
    expected = Coverage.WHOLE if whole else Coverage.PARTLY if partly else Coverage.NONE
    assert found.get(offered, (Coverage.NONE,))[0] == expected


def test_a_network_is_lost_when_it_is_reached_less_directly_than_before_and_comes_back_after_a_while() -> None:
    whole, default = (Coverage.WHOLE, Coverage.WHOLE), (Coverage.INCONCLUSIVE, Coverage.INCONCLUSIVE)
    offered, now = OfferedNetworks([OFFICE, SITES]), 0.0

    def lost_after(
        office: tuple[Coverage, Coverage], seconds: float = PROBE_INTERVAL * FAILURE_THRESHOLD
    ) -> frozenset[IPv6Network]:
        """The networks that are lost after this time. The other network is reached by the default route all the
        time."""
        nonlocal now
        end = now + seconds
        while now < end:
            now += PROBE_INTERVAL
            offered.record({OFFICE: office, SITES: default}, now)
        return offered.lost

    assert lost_after(default) == frozenset()
    assert lost_after(whole) == frozenset()
    assert lost_after(default, PROBE_INTERVAL) == frozenset(), "a route may be missing for a moment"
    assert lost_after(default) == {OFFICE}
    assert lost_after(whole, RECOVERED_AFTER - PROBE_INTERVAL) == {OFFICE}
    assert lost_after(whole) == frozenset()


def test_a_host_that_starts_with_its_link_unplugged_offers_nothing_there() -> None:
    offered = OfferedNetworks([OFFICE])
    assert offered.record({OFFICE: (Coverage.INCONCLUSIVE, Coverage.WHOLE)}, 0.0)
    assert offered.lost == {OFFICE}
