"""The routes to networks behind nodes and to exits, with real certificates: permissions, load sharing and filters."""

from collections.abc import Iterable
from ipaddress import IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.routing_table.probation import PROBATION_SECONDS
from smeg.config.values import prefix_rule
from smeg.documents.addresses import overlay_prefix
from smeg.documents.certificates import Grant
from smeg.documents.keys import NodeKey
from smeg.model.routes.advertised_routes import AdvertisedRoute, Advertisement, Hop
from smeg.model.routes.load_balancing import DEFAULT_ROUTE, part_of
from smeg.model.routes.route_policy import MeshPolicy, PrefixFilter, PrefixRule, RoutePolicy
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, grant
from tests.routing_table.routed_meshes import BRIDGE, Daemon, Meshes, bridging, chain, forge

LAN = IPv6Network("2001:db8:1::/48")


# Prefixes behind nodes.


def leading(*prefixes: IPv6Network, **changes: object) -> RoutePolicy:
    return replace(RoutePolicy(behind=frozenset(prefixes)), **changes)  # type: ignore[arg-type]


def test_a_prefix_behind_a_node_is_reached_from_its_mesh_and_beyond() -> None:
    world = chain()
    gateway = world.add("gateway", "a", leading(LAN))
    world.settle()
    assert world.daemons["one"].vias(world["a"])[LAN] == gateway.key
    assert world.daemons["four"].vias(world["d"])[LAN] == world.daemons["cd"].key


def test_a_prefix_that_the_certificate_does_not_allow_is_not_advertised_and_raises_an_alarm() -> None:
    world = Meshes("a")
    world.add("one", "a")
    gateway = world.add("gateway", "a", leading(IPv6Network("2001:db9::/48")))
    world.settle()
    assert world.daemons["one"].vias(world["a"]) == {}
    (problem,) = gateway.all_problems
    assert problem.code == "advertise-refused"
    assert "--prefix 2001:db9::/48" in problem.hint


@pytest.mark.parametrize(("prefix", "stop"), [(LAN, f"unshare {LAN}"), (DEFAULT_ROUTE, "exit offer --stop")])
@pytest.mark.parametrize("is_offline", [False, True])
def test_an_offer_follows_its_permission_and_nobody_is_blamed(prefix: IPv6Network, stop: str, is_offline: bool) -> None:
    world = Meshes("a")
    mesh = world["a"]
    one, gateway = world.add("one", "a"), world.add("gateway", "a", leading(prefix))
    permitted = gateway.credentials[mesh.id]
    world.settle()
    offered = set(world.annexes[mesh.id][gateway.key])

    gateway.alive = not is_offline
    gateway.credentials[mesh.id] = mesh.founder("gateway", given=grant(prefixes=(), exit_allowed=False))
    world.wait()
    assert (one.vias(mesh), one.all_problems) == ({}, [])
    gateway.alive = True
    world.wait()
    assert one.all_problems == []
    (problem,) = gateway.all_problems
    assert f"`smeg-cli {stop}` on gateway" in problem.hint

    gateway.credentials[mesh.id] = permitted
    world.wait()
    assert (set(world.annexes[mesh.id][gateway.key]), gateway.all_problems) == (offered, [])


def lie(prefix: str, hop_mesh: str, given: Grant) -> tuple[Daemon, Meshes]:
    """A member makes a false offer. Returns another node that has received it, and the meshes."""
    world = Meshes("a", "b")
    one = world.add("one", "a")
    liar = world.add("liar", "a", given=given)
    named = overlay_prefix(world["b"].id) if prefix == "b" else IPv6Network(prefix)
    mesh = world["b"].id if hop_mesh else ""
    position = part_of(liar.address(world["a"]))
    forge(world, liar, Advertisement(named, (AdvertisedRoute((Hop(mesh, liar.key, 3, position),)),)))
    world.settle()
    return one, world


@pytest.mark.parametrize(
    ("prefix", "hop_mesh"),
    [
        ("2001:db9::/48", ""),
        ("::/0", ""),
        ("::/1", ""),
        ("fe80::/16", ""),
        ("ff05::/16", ""),
        ("b", "b"),
        ("2001:db8:5::/48", "b"),
    ],
)
def test_an_advertisement_that_is_not_allowed_or_not_proven_changes_nothing_and_is_reported(
    prefix: str, hop_mesh: str
) -> None:
    half = ("::/1",) if prefix == "::/1" else ()
    given = grant(prefixes=("2001:db8::/32", "fe80::/10", "ff00::/8", *half))
    one, world = lie(prefix, hop_mesh, given)
    assert one.vias(world["a"]) == {}
    assert {problem.code for problem in one.all_problems} == {"route-refused"}
    assert "liar" in one.all_problems[0].message
    assert one.problems == {world["a"].id: ["route-refused"]}
    world.publish(world["a"].id, world.daemons["liar"].key, {})
    world.settle()
    assert one.problems == {world["a"].id: []}


def test_a_prefix_inside_the_overlay_of_another_own_mesh_is_refused() -> None:
    world = Meshes("a", "b")
    inside = IPv6Network((overlay_prefix(world["b"].id).network_address, 80))
    two = world.add("two", "ab")
    liar = world.add("liar", "a", given=grant(prefixes=("fd00::/8",)))
    position = part_of(liar.address(world["a"]))
    forge(world, liar, Advertisement(inside, (AdvertisedRoute((Hop("", liar.key, 3, position),)),)))
    world.settle()
    assert inside not in two.vias(world["a"])
    assert {problem.code for problem in two.all_problems} == {"route-refused"}


# Default routes.


def test_the_default_route_is_used_only_if_accepted_and_never_passed_on() -> None:
    world = Meshes("a", "b")
    willing = RoutePolicy(general=MeshPolicy(accept_defaults=True))
    gate = world.add("exit", "a", leading(DEFAULT_ROUTE))
    world.add("shy", "a")
    keen = world.add("keen", "a", willing)
    world.add("bridge", "ab", replace(BRIDGE, general=MeshPolicy(bridge=True, accept_defaults=True)))
    far = world.add("far", "b", willing)
    world.settle()
    assert keen.vias(world["a"])[DEFAULT_ROUTE] == gate.key
    assert DEFAULT_ROUTE not in world.daemons["shy"].vias(world["a"])
    assert DEFAULT_ROUTE not in far.vias(world["b"])
    assert DEFAULT_ROUTE not in world.daemons["bridge"].advertisements[world["b"].id].advertisements


def test_an_exit_without_permission_is_not_advertised() -> None:
    world = Meshes("a")
    gate = world.add("exit", "a", leading(DEFAULT_ROUTE), given=grant(prefixes=("::/0",)))
    keen = world.add("keen", "a", RoutePolicy(general=MeshPolicy(accept_defaults=True)))
    world.settle()
    assert keen.vias(world["a"]) == {}
    assert "--exit" in gate.all_problems[0].hint


# Redundant exits.


def exits(count: int, seats: int, bits: int = 0) -> Meshes:
    world = Meshes("a")
    for number in range(count):
        world.add(f"exit {number}", "a", leading(LAN, weight=number + 1))
    for number in range(seats):
        world.add(f"seat {number}", "a", RoutePolicy(shard_bits=bits))
    world.settle()
    return world


def chosen(world: Meshes) -> dict[str, dict[IPv6Network, NodeKey]]:
    return {label: daemon.vias(world["a"]) for label, daemon in world.daemons.items() if label.startswith("seat")}


@pytest.mark.slow
def test_only_the_share_of_a_dead_exit_moves_and_it_comes_back() -> None:
    world = exits(3, 20)
    before = chosen(world)
    assert len({via for routes in before.values() for via in routes.values()}) == 3
    lost = world.daemons["exit 1"]
    lost.alive = False
    world.settle()
    now = chosen(world)
    for label, routes in before.items():
        if routes[LAN] == lost.key:
            assert now[label][LAN] != lost.key
        else:
            assert now[label] == routes
    lost.alive = True
    world.settle()
    world.wait(PROBATION_SECONDS)
    assert chosen(world) == before


def test_a_prefix_is_split_among_exits_where_that_is_wanted() -> None:
    world = exits(3, 1, bits=4)
    (routes,) = chosen(world).values()
    assert sorted(routes) == sorted(LAN.subnets(4))
    assert len(set(routes.values())) > 1


# Filters.


def rules(texts: Iterable[str]) -> PrefixFilter:
    found = [prefix_rule(text) for text in texts]
    return PrefixFilter(tuple(each for each in found if isinstance(each, PrefixRule)))


def test_a_filtered_prefix_is_neither_imported_nor_exported() -> None:
    world = chain()
    refusing = rules([f"!{overlay_prefix(world['d'].id)}"])
    picky = world.add("picky", "a", RoutePolicy(general=MeshPolicy(imports=refusing)))
    world.add("ab", "ab", bridging(general=MeshPolicy(bridge=True, exports=rules(["fd00::/8"]))))
    world.add("gateway", "b", leading(LAN))
    world.settle()
    assert picky.vias(world["a"]).keys() == {overlay_prefix(world[each].id) for each in "bc"}
    assert LAN in world.daemons["bc"].vias(world["b"])
    assert LAN not in picky.vias(world["a"])


@QUICK
@given(st.lists(st.tuples(st.integers(0, 8), st.booleans()), max_size=4), st.integers(8, 16))
def test_the_first_rule_that_holds_a_prefix_decides(drawn: list[tuple[int, bool]], length: int) -> None:
    texts = [f"{'' if permits else '!'}{IPv6Network((0x2000 << 112, bits))}" for bits, permits in drawn if bits >= 4]
    prefix = IPv6Network((0x2000 << 112, length))
    held = [not text.startswith("!") for text in texts if prefix.subnet_of(IPv6Network(text.removeprefix("!")))]
    expected = held[0] if held else all(text.startswith("!") for text in texts)
    assert rules(texts).permits(prefix) is expected
