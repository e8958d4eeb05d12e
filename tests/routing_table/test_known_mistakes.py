"""Mistakes that other routing software has made: each test shows that one of them is not made here."""

from collections.abc import Sequence
from ipaddress import IPv6Network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.documents.addresses import overlay_prefix
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member, OwnRecord
from smeg.model.membership.members import Members
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from tests.helpers.builders import QUICK, MadeMesh, Node, NodeStore, grant
from tests.routing_table.routed_meshes import BRIDGE, Meshes

LAN = IPv6Network("2001:db8:1::/48")
HOME = MadeMesh("elsewhere")
FOUNDER = HOME.founder()


def leading(*prefixes: IPv6Network, accepts_defaults: bool = False) -> RoutePolicy:
    return RoutePolicy(frozenset(prefixes), general=MeshPolicy(accept_defaults=accepts_defaults))


# Exits.


def test_each_node_chooses_for_itself_among_exits_and_an_exit_chooses_none() -> None:
    world = Meshes("a")
    exits = {
        world.add(f"exit {number}", "a", leading(LAN, DEFAULT_ROUTE, accepts_defaults=True)).key for number in range(3)
    }
    users = [world.add(f"seat {number}", "a", leading(accepts_defaults=True)) for number in range(12)]
    world.settle()
    for prefix in (LAN, DEFAULT_ROUTE):
        assert {user.vias(world["a"])[prefix] for user in users} == exits
    for daemon in world.daemons.values():
        if daemon.key in exits:
            assert daemon.vias(world["a"]) == {}


def test_prefixes_that_differ_in_length_alone_are_different_routes() -> None:
    world = Meshes("a")
    prefixes = [IPv6Network((LAN.network_address, length)) for length in (48, 52, 64, 128)]
    gates = {prefix: world.add(f"gate {prefix.prefixlen}", "a", leading(prefix)) for prefix in prefixes}
    one = world.add("one", "a")
    world.settle()
    assert one.vias(world["a"]) == {prefix: gate.key for prefix, gate in gates.items()}


# Paths.


@pytest.mark.slow
def test_a_shorter_route_replaces_all_equals_of_the_longer_one_and_they_all_return() -> None:
    world = Meshes("a", "b", "c")
    users = [world.add(f"seat {number}", "a") for number in range(12)]
    longer = {world.add(f"long {number}", "ab", BRIDGE).key for number in range(3)}
    world.add("on", "bc", BRIDGE)
    short = world.add("short", "ac", BRIDGE)
    short.alive = False
    world.settle()
    to = overlay_prefix(world["c"].id)

    def through() -> list[set[NodeKey]]:
        routes = [user.vias(world["a"]) for user in users]
        return [{via for prefix, via in found.items() if prefix.subnet_of(to)} for found in routes]

    before = through()
    assert {path.via for path in users[0].table.path_vector.candidates(to)} == longer
    assert all(found and found <= longer for found in before)
    short.alive = True
    world.settle()
    assert through() == [{short.key}] * len(users)
    short.alive = False
    world.settle()
    world.wait()
    assert through() == before


def test_a_route_that_becomes_longer_is_taken_without_being_withdrawn_first() -> None:
    world = Meshes("a", "b", "c")
    one = world.add("one", "a")
    bridge = world.add("bridge", "abc", BRIDGE)
    world.add("other", "bc", BRIDGE)
    world.settle()
    to = overlay_prefix(world["c"].id)
    assert one.table.path_vector.chosen(to)[0].route.hops[-1].mesh == world["c"].id
    bridge.table.handle(m.MeshStopped(world["c"].id), world.now)
    del bridge.credentials[world["c"].id]
    world.settle()
    world.wait()
    assert one.vias(world["a"])[to] == bridge.key
    assert len(one.table.path_vector.chosen(to)[0].route.hops) == 2


# Records of one member that must not harm the others.


def members(*nodes: Node) -> Members:
    store = NodeStore(HOME.id)
    for node in nodes:
        endpoint = (Endpoint(f"{node.label}.invalid" if "nowhere" in node.label else "192.0.2.9", 51820),)
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, (), endpoint)).raw])
    return store.members


def resolved(asked: Sequence[Member]) -> list[Endpoint | None]:
    endpoints = [member.record.wireguard[0] for member in asked]
    return [None if endpoint.host.endswith(".invalid") else endpoint for endpoint in endpoints]


def view(own: Node, known: Members, *dead: Node) -> View:
    return View(HOME.id, own.key, known, frozenset(node.key for node in dead), (), 51820, 1420, 25)


@QUICK
@given(st.sets(st.integers(0, 5), max_size=6))
def test_an_endpoint_that_does_not_resolve_affects_no_other_member(nowhere: set[int]) -> None:
    others = [HOME.founder(f"{'nowhere' if number in nowhere else 'here'}-{number}") for number in range(6)]
    state = desired_state(view(FOUNDER, members(FOUNDER, *others)), resolved)
    assert state is not None
    found = {peer.public_key: (peer.endpoint is None, len(peer.allowed_ips)) for peer in state.peers.values()}
    assert found == {other.wireguard_key: ("nowhere" in other.label, 1) for other in others}


def test_a_client_whose_peers_are_all_gone_has_an_interface_that_leads_to_nobody() -> None:
    client = HOME.joined("client", HOME.invite("client", given=grant(Role.CLIENT)), FOUNDER, given=grant(Role.CLIENT))
    known = members(FOUNDER, client)
    state = desired_state(view(client, known), resolved)
    assert state is not None
    assert len(state.peers) == 1
    for lonely in (view(client, known, FOUNDER), view(client, members(FOUNDER, client).change({FOUNDER.key: None}))):
        state = desired_state(lonely, resolved)
        assert state is not None
        assert state.peers == {}
        assert len(state.addresses) == 1
