"""Signed paths: everybody can check what a bridge passes on, and nothing in it can be left out or changed."""

from ipaddress import IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import mesh_id, overlay_prefix
from smeg.documents.certificates import ALL_PREFIXES, Grant, Role
from smeg.documents.keys import NodeKey, Secret, node_key
from smeg.errors import RemoteError
from smeg.model.routes.advertised_routes import (
    HOP_BYTES,
    MAX_ROUTE_BYTES,
    AdvertisedRoute,
    Advertisement,
    GrantLookup,
    Hop,
    check_allowed,
    check_signed,
    pack_routes,
    sign_route,
    unpack_routes,
)
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, secret

MESHES = [mesh_id(bytes([number]) * 32) for number in range(5)]
SEEDS = [secret(f"bridge {number}") for number in range(5)]
LAN = IPv6Network("2001:db8:1::/48")


def check_advertisement(advertisement: Advertisement, into: str, by: NodeKey, allowed: GrantLookup) -> None:
    check_signed(advertisement, into, by)
    check_allowed(advertisement, into, by, allowed)


def grant(*prefixes: IPv6Network, exit_allowed: bool = False) -> Grant:
    return Grant(Role.PEER, prefixes, exit_allowed, 2**40)


def allowed(mesh: str, node: NodeKey) -> Grant | None:
    """Bridge n is in meshes n and n + 1, and no other node is in any mesh."""
    number = [node_key(seed) for seed in SEEDS].index(node)
    return grant(*ALL_PREFIXES) if mesh in MESHES[number : number + 2] else None


def chain(length: int, prefix: IPv6Network | None = None) -> AdvertisedRoute:
    """A path from mesh 0, or from a prefix behind bridge 0, into the mesh with the number `length`."""
    to = prefix or overlay_prefix(MESHES[0])
    path = AdvertisedRoute(())
    for number in range(length):
        mesh = "" if prefix and not number else MESHES[number]
        hop = Hop(mesh, node_key(SEEDS[number]), number, number + 1, name=f"b{number}", mesh_name="home" * number)
        path = sign_route(AdvertisedRoute((*path.hops, hop)), to, MESHES[number + 1], SEEDS[number])
    return path


def check(path: AdvertisedRoute, into: int, by: int, prefix: IPv6Network | None = None) -> None:
    advertisement = Advertisement(prefix or overlay_prefix(MESHES[0]), (path,))
    check_advertisement(advertisement, MESHES[into], node_key(SEEDS[by]), allowed)


def check_all(raw: bytes, into: int) -> None:
    for path in unpack_routes(raw):
        check(path, into, into - 1)


def refused(code: str, path: AdvertisedRoute, into: int, by: int, prefix: IPv6Network | None = None) -> None:
    with pytest.raises(RemoteError) as error:
        check(path, into, by, prefix)
    assert error.value.problem.code == code


def wired(path: AdvertisedRoute) -> AdvertisedRoute:
    (got,) = unpack_routes(pack_routes([path]))
    return got


@pytest.mark.parametrize("length", [1, 2, 3, 4])
def test_a_path_signed_by_each_bridge_is_accepted_after_the_wire(length: int) -> None:
    check(wired(chain(length)), length, length - 1)
    check(wired(chain(length, LAN)), length, length - 1, LAN)


def resign(path: AdvertisedRoute, into: int, by: int) -> AdvertisedRoute:
    return sign_route(path, overlay_prefix(MESHES[0]), MESHES[into], SEEDS[by])


def test_a_bridge_cannot_leave_out_one_before_it() -> None:
    hops = chain(3).hops
    refused("bad-signature", resign(AdvertisedRoute((hops[0], hops[2])), 3, 2), 3, 2)
    refused("forged-way", resign(AdvertisedRoute(hops[1:]), 3, 2), 3, 2)


def test_a_bridge_cannot_claim_a_mesh_that_it_is_not_in() -> None:
    own = Hop(MESHES[0], node_key(SEEDS[2]), 0, 0)
    refused("unproven-way", resign(AdvertisedRoute((own,)), 3, 2), 3, 2)
    # A bridge also cannot claim that it was in the mesh into which another one offers.
    near = replace(chain(3).hops[2], mesh=MESHES[1])
    refused("unproven-way", resign(AdvertisedRoute((chain(1).hops[0], near)), 3, 2), 3, 2)


def test_a_route_counts_only_in_the_mesh_and_from_the_node_for_which_it_was_made() -> None:
    refused("bad-signature", chain(2), 3, 1)
    refused("forged-way", chain(2), 2, 2)


def test_a_route_through_one_mesh_twice_is_a_loop() -> None:
    hops = chain(2).hops
    back = Hop(MESHES[2], node_key(SEEDS[1]), 0, 0)
    refused("looping-way", resign(AdvertisedRoute((*hops, back)), 1, 1), 1, 1)


def test_a_bridge_cannot_take_parts_that_were_not_advertised_to_it() -> None:
    part = replace(chain(1).hops[0], mask=1)
    first = resign(AdvertisedRoute((part,)), 1, 0)
    refused("forged-way", resign(AdvertisedRoute((*first.hops, replace(chain(2).hops[1], mask=3))), 2, 1), 2, 1)


def advertised(prefix: IPv6Network, granted: Grant) -> None:
    check_advertisement(
        Advertisement(prefix, (chain(1, prefix),)), MESHES[1], node_key(SEEDS[0]), lambda mesh, node: granted
    )


def test_nobody_offers_more_than_its_certificate_allows() -> None:
    with pytest.raises(RemoteError, match="is not within what"):
        advertised(LAN, grant(IPv6Network("2001:db8:2::/48")))
    advertised(LAN, grant(IPv6Network("2001:db8::/32")))


def test_the_default_route_is_allowed_by_name_alone() -> None:
    with pytest.raises(RemoteError, match="is not within what"):
        advertised(DEFAULT_ROUTE, grant(*ALL_PREFIXES))
    advertised(DEFAULT_ROUTE, grant(exit_allowed=True))


def test_the_route_into_another_mesh_needs_no_permission() -> None:
    check_advertisement(
        Advertisement(overlay_prefix(MESHES[0]), (chain(1),)), MESHES[1], node_key(SEEDS[0]), lambda mesh, node: grant()
    )


@QUICK
@given(st.lists(st.tuples(st.integers(1, 3), st.integers(0, 2), st.integers(0, 2)), min_size=1, max_size=9))
def test_routes_that_share_hops_come_out_of_the_wire_as_they_went_in(drawn: list[tuple[int, int, int]]) -> None:
    paths = [
        AdvertisedRoute(tuple(Hop(MESHES[0], node_key(SEEDS[0]), *turns[:2]) for turns in [drawn[0], *drawn[:n]]))
        for n in (1, 2)
    ]
    paths += [
        AdvertisedRoute(tuple(Hop(MESHES[1], node_key(SEEDS[n % 5]), n, a, b + 1) for n, (_, a, b) in enumerate(drawn)))
    ]
    ends = [
        path
        for path in dict.fromkeys(paths)
        if not any(other.hops[: len(path.hops)] == path.hops for other in paths if other != path)
    ]
    unsigned = [AdvertisedRoute(tuple(replace(hop, signature=bytes(64)) for hop in path.hops)) for path in ends]
    assert sorted(unpack_routes(pack_routes(unsigned)), key=repr) == sorted(unsigned, key=repr)


@QUICK
@given(st.integers(1, 4), st.data())
def test_one_changed_byte_is_noticed(length: int, data: st.DataObject) -> None:
    raw = bytearray(pack_routes([chain(length)]))
    raw[data.draw(st.integers(0, len(raw) - 1))] ^= data.draw(st.integers(1, 255))
    with pytest.raises((RemoteError, ValueError)):
        check_all(bytes(raw), length)


@pytest.mark.parametrize("size", [0, 1, HOP_BYTES, HOP_BYTES + 2, MAX_ROUTE_BYTES + 1])
def test_packed_paths_of_a_wrong_size_are_refused(size: int) -> None:
    with pytest.raises(RemoteError):
        unpack_routes(bytes(size))


def test_a_secret_signs_only_its_own_hop() -> None:
    path = sign_route(chain(1), overlay_prefix(MESHES[0]), MESHES[1], Secret(SEEDS[3].reveal()))
    refused("bad-signature", path, 1, 0)
