"""Routes to or through a member take only smaller packets if the path to that member does."""

from ipaddress import IPv4Network, IPv6Address, IPv6Network

from hypothesis import given
from hypothesis import strategies as st

from actors.wireguard_device.probing.traffic import members_at, next_hops_to
from actors.wireguard_device.route_mtus import device_routes, ipv4_route_mtus, ipv6_route_mtus
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.certificates import FormerKey
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.model.addressing import ipv4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.tunnels.interface import Table
from smeg.paths.desired_state import desired_state
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK
from tests.paths.sample_members import MESH, everybody, no_endpoints, peers, view_of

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
    assert ipv6_route_mtus(view, device, sizes) == expected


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
    view = replace(view_of(OWN), ipv4=tuple(Route(ipv4.parse_mapped(prefix), via) for prefix, via in vias.items()))
    for address, expected in (("10.7.0.9", {owner}), ("192.168.1.20", {sharing}), ("10.7.0.1", set())):
        assert members_at([IPv6Address(f"::ffff:{address}")], view) == expected


OWNER, ROUTER, EXIT, PEER = OTHERS[:4]
OWN_PHONE, FAR_PHONE = NodeKey(b"o" * 32), NodeKey(b"f" * 32)


def address_of(wireguard: bytes) -> IPv6Network:
    return host_prefix(overlay_address(MESH.id, wireguard))


WITH_IPV4 = replace(
    view_of(OWN),
    ipv4_addresses={OWNER: ipv4.parse_mapped("10.7.0.9/32")},
    ipv4=(
        Route(ipv4.parse_mapped("10.7.130.0/24"), ROUTER),
        Route(ipv4.parse_mapped("192.168.1.0/24"), ROUTER),
        Route(ipv4.ALL_IPV4, EXIT),
    ),
    routes=(Route(address_of(FAR_PHONE), PEER, True),),
    served_devices=(Device("phone", OWN_PHONE, NEVER, DeviceDetails(OWN_PHONE)),),
    device_ipv4={
        address_of(OWN_PHONE): ipv4.parse_mapped("10.7.192.1/32"),
        address_of(FAR_PHONE): ipv4.parse_mapped("10.7.192.2/32"),
    },
)
IPV4_THROUGH = {
    OWNER: ["10.7.0.9/32"],
    ROUTER: ["10.7.130.0/24", "192.168.1.0/24"],
    EXIT: ["0.0.0.0/0"],
    PEER: ["10.7.192.2/32"],
    OWN_PHONE: ["10.7.192.1/32"],
}


@QUICK
@given(st.dictionaries(st.sampled_from(list(IPV4_THROUGH)), st.integers(1280, 1400)))
def test_ipv4_destinations_and_devices_get_the_mtu_of_the_tunnel_that_leads_there(sizes: dict[NodeKey, int]) -> None:
    device = desired_state(WITH_IPV4, no_endpoints)
    devices = device_routes(WITH_IPV4, device.peers)
    expected = {IPv4Network(each): size for key, size in sizes.items() for each in IPV4_THROUGH[key]}
    assert dict(ipv4_route_mtus(WITH_IPV4, sizes, devices)) == expected
    ipv6 = ipv6_route_mtus(WITH_IPV4, device, sizes, devices)
    assert ipv6.get((Table.MAIN, address_of(OWN_PHONE))) == sizes.get(OWN_PHONE)
    assert ipv6.get((Table.MAIN, address_of(FAR_PHONE))) == sizes.get(PEER)


def test_traffic_to_the_ipv4_internet_or_to_a_device_uses_the_path_to_the_exit_node_or_its_peer() -> None:
    assert next_hops_to([IPv6Address("::ffff:198.51.100.1")], WITH_IPV4) == {EXIT}
    assert next_hops_to([IPv6Address("::ffff:10.7.192.2")], WITH_IPV4) == {PEER}
    assert next_hops_to([address_of(FAR_PHONE)[0]], WITH_IPV4) == {PEER}


def test_the_mtu_also_applies_while_both_ends_have_a_former_key() -> None:
    formers = {OWN: FormerKey(b"1" * 32, 51819, NEVER), OWNER: FormerKey(b"2" * 32, 51819, NEVER)}
    members = everybody()
    rekeyed = {
        key: replace(members[key], certified=replace(members[key].certified, former=former))
        for key, former in formers.items()
    }
    view = replace(view_of(OWN), members=members.change(rekeyed), rekeyed=frozenset(formers))
    former = address_of(formers[OWNER].wireguard)
    assert next_hops_to([former[0]], view) == {OWNER}
    assert ipv6_route_mtus(view, desired_state(view, no_endpoints), {OWNER: 1300}) == {
        (table, prefix): 1300
        for table in (Table.MAIN, Table.OWN)
        for prefix in (former, host_prefix(members[OWNER].address))
    }
