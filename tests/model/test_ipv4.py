"""The IPv4 addresses of members: every node computes the same ones, and nobody moves without need."""

from ipaddress import IPv4Network, IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.annexes import read_annex, seal_annex
from smeg.documents.keys import Secret, node_key
from smeg.documents.signed_settings import seal_setting
from smeg.errors import LocalError
from smeg.model.addressing import ipv4
from smeg.model.membership.members import Members
from smeg.model.routes.local_shares import read_network
from tests.dns.named_meshes import member
from tests.helpers.builders import QUICK, WALL, MadeMesh, remove_of
from tests.helpers.mesh_facts import facts_of

MESH = "m" * 52
HOME = MadeMesh("home")
four = st.builds(
    lambda number, length: IPv4Network((number, length), strict=False), st.integers(0, 2**32 - 1), st.integers(0, 32)
)


@QUICK
@given(four)
def test_a_mapped_prefix_stands_for_the_same_ipv4_prefix(network: IPv4Network) -> None:
    assert ipv4.unmapped(ipv4.mapped(network)) == network


def test_other_prefixes_stand_for_themselves() -> None:
    for text in ("::/0", "::/96", "2001:db8::/32", "::fffe:0:0/95"):
        assert ipv4.unmapped(IPv6Network(text)) == IPv6Network(text)
    assert str(ipv4.unmapped(ipv4.ALL_IPV4)) == "0.0.0.0/0"


@QUICK
@given(st.binary(min_size=32, max_size=32), st.sets(st.integers(1, 2**15 - 1), max_size=30))
def test_a_member_keeps_its_number_unless_another_has_it(key: bytes, taken: set[int]) -> None:
    first = ipv4.choose_number(key, 0, taken)
    assert first not in taken
    assert ipv4.choose_number(key, first, taken) == first
    assert ipv4.choose_number(key, first, {*taken, first}) not in {*taken, first}


def network_after_signing(value: str) -> ipv4.MeshNetwork:
    documents = seal_setting(HOME.id, ipv4.SETTING, 1, value.encode(), HOME.admin, HOME.admin_seed, WALL)
    return facts_of(HOME.id, Members(), {}, map(remove_of, documents)).settings.ipv4


@QUICK
@given(st.sampled_from([network for private in ipv4.PRIVATE for network in private.subnets(new_prefix=16)]))
def test_a_mesh_has_the_network_that_an_admin_has_signed(network: IPv4Network) -> None:
    assert network_after_signing(str(network)) == ipv4.MeshNetwork(network, for_all=True)


def test_a_free_range_is_found_even_if_a_company_has_all_of_10() -> None:
    assert ipv4.free_mesh_network([]) == IPv4Network("10.255.0.0/16")
    assert ipv4.free_mesh_network([IPv4Network("10.0.0.0/8"), IPv4Network("172.31.7.0/24")]) == IPv4Network(
        "172.30.0.0/16"
    )
    assert ipv4.free_mesh_network([IPv4Network("0.0.0.0/0")]) is None
    assert len({ipv4.free_mesh_network([IPv4Network("10.0.0.0/8")], f"mesh {number}") for number in range(9)}) > 4


@pytest.mark.parametrize("value", [ipv4.NONE, "", "10.20.1.0/16", "10.0.0.0/8", "100.64.0.0/16", "fd00::/16"])
def test_a_mesh_without_a_valid_network_keeps_the_usual_one(value: str) -> None:
    assert network_after_signing(value) == ipv4.MeshNetwork(ipv4.derived_network(HOME.id))


def test_if_two_members_publish_one_number_the_lower_key_keeps_it() -> None:
    seeds = {node_key(seed): seed for seed in (Secret(bytes([number]) * 32) for number in range(4))}
    low, middle, high, stranger = sorted(seeds)
    annexes = {
        node: {ipv4.LABEL: read_annex(seal_annex(MESH, node, ipv4.LABEL, 1, ipv4.encode_number(number), seeds[node]))}
        for node, number in ((high, 7), (low, 7), (middle, 8), (stranger, 9))
    }
    members = dict.fromkeys((low, middle, high), member("home", 0, "x"))
    assert ipv4.resolve_numbers(ipv4.published_numbers(annexes), members, annexes) == {low: 7, middle: 8}


def test_the_last_free_number_is_found_and_then_there_is_none() -> None:
    key, taken = node_key(Secret(bytes(32))), set(range(1, 1 << 15))
    assert ipv4.choose_number(key, 5, taken) == 0
    assert ipv4.choose_number(key, 5, taken - {12_345}) == 12_345


def test_a_prefix_with_a_zone_is_refused() -> None:
    with pytest.raises(ValueError, match="zone"):
        ipv4.parse_mapped("2001:db8::%1/48")
    with pytest.raises(LocalError, match="no network"):
        read_network("2001:db8::%1/48")
