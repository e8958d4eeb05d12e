"""Routes to or through a member take only smaller packets if the path to that member does."""

from __future__ import annotations

from ipaddress import IPv6Address, IPv6Network

from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import host_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.interface.desired_state import desired_state
from smeg.interface.route_sizes import route_sizes
from smeg.model import ipv4
from smeg.model.interface import Table
from smeg.paths.evidence.traffic import members_at, next_hops_to
from smeg.replacing import replace
from tests.helpers.builders import QUICK
from tests.paths.sample_members import everybody, no_endpoints, peers, view_of

OWN, *OTHERS = peers()
PARTS = st.builds(
    lambda number, length: IPv6Network((0x2001_0DB8 << 96 | number << 60, length), strict=False),
    st.integers(0, 15),
    st.integers(56, 68),
)


@st.composite
def routes(draw: st.DrawFn) -> tuple[Route, ...]:
    """One route for each prefix, as the table of routes chooses."""
    chosen = draw(st.dictionaries(PARTS, st.sampled_from(OTHERS), min_size=1, max_size=20))
    return tuple(Route(prefix, via) for prefix, via in sorted(chosen.items()))


@QUICK
@given(routes(), routes(), st.dictionaries(st.sampled_from(OTHERS), st.integers(1280, 1400)))
def test_each_route_to_or_through_a_member_has_the_size_that_gets_through_to_it(
    forwarded: tuple[Route, ...], own: tuple[Route, ...], sizes: dict[NodeKey, int]
) -> None:
    view = replace(view_of(OWN), routes=forwarded, own_routes=own)
    device = desired_state(view, no_endpoints)
    assert device is not None
    expected = {(Table.MAIN, host_prefix(everybody()[key].address)): size for key, size in sizes.items()}
    for table, there, chosen in (
        (Table.UNMARKED, device.unmarked_routes, forwarded),
        (Table.OWN, device.own_routes, own),
    ):
        for route in (route for route in chosen if route.via in sizes):
            # The kernel has one route in place of two halves of a prefix. Then the smaller size counts.
            taken = max((each for each in there if route.prefix.subnet_of(each)), key=lambda each: each.prefixlen)
            size = sizes[route.via]
            expected[table, taken] = min(size, expected.get((table, taken), size))
    assert route_sizes(view, device, sizes) == expected


@QUICK
@given(routes(), routes(), st.integers(0, 2**68 - 1))
def test_an_address_outside_belongs_to_the_member_with_the_longest_prefix(
    forwarded: tuple[Route, ...], own: tuple[Route, ...], low: int
) -> None:
    view = replace(view_of(OWN), routes=forwarded, own_routes=own)
    address = IPv6Address(0x2001_0DB8 << 96 | low)
    holding = [route for route in (*own, *forwarded) if address in route.prefix]
    expected = {max(holding, key=lambda route: route.prefix.prefixlen).via} if holding else set()
    assert next_hops_to([address], view) == expected


def test_ipv4_traffic_counts_for_the_member_with_the_address_or_the_shared_network() -> None:
    owner, sharing, exit_ = OTHERS[:3]
    vias = {"10.7.0.9/32": owner, "192.168.1.0/24": sharing, "0.0.0.0/0": exit_}
    view = replace(view_of(OWN), ipv4=tuple(Route(ipv4.read(prefix), via) for prefix, via in vias.items()))
    for address, expected in (("10.7.0.9", {owner}), ("192.168.1.20", {sharing}), ("10.7.0.1", set())):
        assert members_at([IPv6Address(f"::ffff:{address}")], view) == expected
