"""Shared networks: every node computes the same ranges, and two sites with the same network can both be reached."""

from ipaddress import IPv4Network

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.routing_table.router_choice import Health, choose_routers
from smeg.documents.keys import NodeKey
from smeg.model.routes.shares import (
    FIRST_MAPPED_OCTET,
    Share,
    allocate_mapped_subnets,
    annex_body,
    mapped_subnet_holders,
    mapped_subnet_of,
    read_annex,
    routers_by_prefix,
)
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK

MESH = IPv4Network("10.7.0.0/16")
HOME = IPv4Network("192.168.1.0/24")
networks = st.sampled_from(
    [HOME, IPv4Network("192.168.1.16/28"), IPv4Network("10.0.0.0/12"), IPv4Network("10.9.8.7/32")]
)
locations = st.builds(Share, networks, st.sampled_from(["bern", "oslo", "rome"]))
nodes = [NodeKey(bytes([number]) * 32) for number in range(5)]


def settled(
    wanted: dict[NodeKey, set[Share]], published: dict[NodeKey, tuple[Share, ...]]
) -> dict[NodeKey, tuple[Share, ...]]:
    """The networks and ranges that the nodes publish after each has heard the others three times."""
    for _ in range(3):
        for node in reversed(sorted(wanted)):
            published = {**published, node: allocate_mapped_subnets(wanted[node], mapped_subnet_holders(published))}
    return published


@QUICK
@given(st.dictionaries(st.sampled_from(nodes), st.sets(locations, max_size=4), min_size=1))
def test_after_a_partition_each_location_has_a_range_of_its_own(wanted) -> None:
    # On each side of the partition, nodes chose ranges without knowing those of the others.
    apart = {node: allocate_mapped_subnets(shares, {}) for node, shares in wanted.items()}
    found = settled(wanted, apart)
    ranges: dict[int, set[object]] = {}
    numbers: dict[object, set[int]] = {}
    for share in (share for each in found.values() for share in each if share.mapped_subnet):
        ranges.setdefault(share.mapped_subnet, set()).add(share.location)
        numbers.setdefault(share.location, set()).add(share.mapped_subnet)
    assert all(len(held) == 1 for held in (*ranges.values(), *numbers.values()))
    assert settled(wanted, found) == found, "nothing moves any more"
    for share in (share for each in found.values() for share in each):
        part = mapped_subnet_of(MESH, share)
        assert (part is None) == (share.network.prefixlen < 24)
        if part is not None:
            assert part.prefixlen == share.network.prefixlen
            assert part.network_address.packed[2:] == bytes(
                (share.mapped_subnet, share.network.network_address.packed[3])
            )
    assert all(read_annex(annex_body(shares)) == shares for shares in found.values())


def test_a_chosen_range_stays_and_leads_to_the_site_with_the_lower_key() -> None:
    own, one, other = nodes[:3]
    wide, chosen = IPv4Network("10.0.0.0/12"), IPv4Network("172.16.0.0/12")
    oslo, bern = Share(wide, "oslo", chosen), Share(wide, "bern", chosen)
    shared = {one: allocate_mapped_subnets([oslo], {}), other: allocate_mapped_subnets([bern], {chosen: oslo.location})}
    assert shared == {one: (oslo,), other: (bern,)}
    assert read_annex(annex_body([oslo])) == (oslo,)
    by_prefix = routers_by_prefix(MESH, own, shared, {wide: "bern"})
    assert choose_routers(by_prefix, Health(), {}) == {chosen: one, wide: other}
    assert allocate_mapped_subnets([replace(oslo, mapped_subnet=0)], mapped_subnet_holders(shared)) == (
        replace(oslo, mapped_subnet=0),
    )


@pytest.mark.parametrize(
    "change",
    [
        {"network": "0.0.0.0/0"},
        {"network": "192.168.1.1/24"},
        {"site": "a b"},
        {"range": 5},
        {"range": 192},
        {"range": "10.0.0.0/8"},
        {"range": "fd00::/24"},
        {"network": "192.168.0.0/16"},
        {"site": 1},
    ],
)
def test_an_invalid_share_is_ignored(change: dict[str, object]) -> None:
    fields = Share(HOME, "oslo", FIRST_MAPPED_OCTET).fields()
    assert read_annex(orjson.dumps([fields]))
    assert read_annex(orjson.dumps([{**fields, **change}])) == ()


def test_two_sites_are_reached_at_once_and_nodes_replace_each_other() -> None:
    own, one, two, other = nodes[:4]
    oslo, bern = Share(HOME, "oslo", 130), Share(HOME, "bern", 131)
    shared = {one: (oslo,), two: (oslo,), other: (bern,)}
    ranges = [mapped_subnet_of(MESH, share) for share in (oslo, bern)]
    dead: set[NodeKey] = set()

    def chosen(before: dict[IPv4Network, NodeKey], seen_by: NodeKey = own) -> dict[IPv4Network, NodeKey]:
        return choose_routers(routers_by_prefix(MESH, seen_by, shared, {HOME: "bern"}), Health(pruned=dead), before)

    first = chosen({})
    assert first == {ranges[0]: one, ranges[1]: other, HOME: other}
    dead.add(one)
    second = chosen(first)
    assert second[ranges[0]] == two
    dead.clear()
    assert chosen(second)[ranges[0]] == two, "open connections are not ended once more"
    dead |= {one, two, other}
    assert chosen(second) == {}
    dead.clear()
    assert chosen({}, one) == {ranges[1]: other}, "its own network is reached directly"
    shared[two] = (replace(oslo, mapped_subnet=131),)
    assert chosen({})[ranges[1]] == two, "if two sites publish one range, the lower key keeps it"
    dead.add(two)
    assert ranges[1] not in chosen({}), "the other site has other machines, so it does not take over"
