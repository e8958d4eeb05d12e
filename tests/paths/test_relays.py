"""The relays through which clients are reached. Packets are followed from device to device, by the longest matching
prefixes of destination and source."""

from collections import Counter
from collections.abc import Container, Mapping
from ipaddress import IPv6Address, IPv6Network
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.connectivity.own_relay import RELAY_TIMEOUT, RETURN_AFTER, RelayChoice
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import MAX_VIA_PEERS, Member, Route
from smeg.model.membership.members import Members
from smeg.model.membership.rings import Rings
from smeg.model.tunnels.interface import InterfaceState
from smeg.paths.desired_state import desired_state
from smeg.paths.relays import Relays, relays_of
from smeg.paths.view import View
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import QUICK, secret
from tests.paths.sample_members import (
    ALL_DECRYPT,
    ANY_RELAYS,
    CLIENTS,
    MESH,
    NOBODY,
    PEERS,
    clients,
    everybody,
    first_endpoint,
    keys,
    peers,
)
from tests.wireguard_device.fabric import Fabric

BEYOND = IPv6Network("2001:db8::/32")


def with_vias(vias: Mapping[int, list[int]], members: Members | None = None) -> Members:
    """The members, after these clients have named these peers in their records."""
    members = members or everybody()
    changed: dict[NodeKey, Member | None] = {}
    for client, via in vias.items():
        member = members[clients()[client]]
        named = tuple(peers()[peer] for peer in via)
        changed[member.key] = replace(member, record=replace(member.record, via=named))
    return members.change(changed)


def fabric_of(views: Mapping[NodeKey, tuple[Members, Container[NodeKey]]], routes: tuple[Route, ...] = ()) -> Fabric:
    """The devices of all nodes. Each node may have a different view of the members."""
    devices: dict[NodeKey, InterfaceState] = {}
    for key, (members, dead) in views.items():
        pruned = frozenset(other for other in members if other in dead)
        device = desired_state(View(MESH.id, key, members, pruned, routes, 51820, 1420, 25), first_endpoint)
        assert device is not None
        devices[key] = device
    return Fabric(everybody(), devices)


def address(key: NodeKey) -> IPv6Address:
    return everybody()[key].address


VIAS = st.dictionaries(
    st.integers(0, CLIENTS - 1), st.lists(st.integers(0, PEERS - 1), max_size=PEERS, unique=True), max_size=CLIENTS
)
DEAD = st.frozensets(st.integers(0, PEERS + CLIENTS - 1), max_size=8)


ABSENT = st.frozensets(st.integers(0, PEERS + CLIENTS - 1), max_size=4)


@QUICK
@given(ANY_RELAYS, VIAS, DEAD, ABSENT)
def test_as_long_as_all_agree_every_packet_arrives_over_two_peers_at_most(
    mesh: Members, vias: dict[int, list[int]], dead: frozenset[int], absent: frozenset[int]
) -> None:
    members = with_vias(vias, mesh).change(dict.fromkeys(keys(absent)))
    pruned = keys(dead)
    live = [key for key in members if key not in pruned]
    fabric = fabric_of({key: (members, pruned) for key in live})
    connected = any(members[key].role is Role.PEER for key in live)
    for one, other in permutations(live, 2):
        path = fabric.walk(one, address(one), address(other))
        assert (path[-1] == other) == connected
        if connected:
            readers = fabric.readers(one, address(one), address(other))
            assert len(readers) <= 4
            assert readers[::-1] == fabric.readers(other, address(other), address(one))
            assert readers == [one, other] or {one, other} & Relays(members, pruned).decrypted_members()


@QUICK
@given(ANY_RELAYS, VIAS, DEAD, st.integers(0, PEERS + CLIENTS - 1))
def test_networks_behind_members_are_reached_while_all_nodes_agree(
    mesh: Members, vias: dict[int, list[int]], dead: frozenset[int], bridge: int
) -> None:
    members = with_vias(vias, mesh)
    behind = [*peers(), *clients()][bridge]
    pruned = keys(dead) - {behind}
    live = [key for key in members if key not in pruned]
    routes = (Route(BEYOND, behind),)
    views = {key: (members, pruned) for key in live}
    fabric = fabric_of(views, routes)
    connected = any(members[key].role is Role.PEER for key in live)
    far = BEYOND[99]
    for key in live:
        if connected and key != behind:
            assert fabric.walk(key, address(key), far)[-1] == behind
            assert fabric.walk(behind, far, address(key))[-1] == key


@QUICK
@given(st.data())
def test_no_packet_is_decrypted_twice_by_a_node_even_if_nodes_disagree(data: st.DataObject) -> None:
    mesh = ALL_DECRYPT
    views = {key: (with_vias(data.draw(VIAS), mesh), keys(data.draw(DEAD))) for key in everybody()}
    fabric = fabric_of(views)
    for one, other in permutations(everybody(), 2):
        path = fabric.walk(one, address(one), address(other))
        assert len(path) == len(set(path))


def test_the_check_of_source_addresses_prevents_loops() -> None:
    first, second, third, sender = peers()[:4]
    client = clients()[0]
    mesh = ALL_DECRYPT
    views = {key: (mesh, NOBODY) for key in mesh}
    for at, believed in ((sender, 0), (first, 1), (second, 2), (third, 0)):
        views[at] = (with_vias({0: [believed]}, mesh), NOBODY)
    fabric = fabric_of(views)
    assert fabric.walk(sender, address(sender), address(client)) == [sender, first]
    around = fabric.walk(sender, address(sender), address(client), careless=True)
    assert around[:5] == [sender, first, second, third, first]


@QUICK
@given(VIAS, DEAD)
def test_relays_that_decrypt_and_the_client_itself_find_the_same_one_and_it_has_a_tunnel_with_it(
    vias: dict[int, list[int]], dead: frozenset[int]
) -> None:
    members, pruned = with_vias(vias, ALL_DECRYPT), keys(dead)
    live = [key for key in members if key not in pruned]
    fabric = fabric_of({key: (members, pruned) for key in live})
    for client in (key for key in live if members[key].role is Role.CLIENT):
        found = relays_of(members[client], members, pruned)
        if found is None:
            assert not any(members[key].role is Role.PEER for key in live)
            continue
        named = members[client].record.via[:1]
        assert found.relay not in pruned
        assert (found.relay,) == named or not named or named[0] in pruned
        assert fabric.owner(client, MESH_ADDRESS) == found.relay
        for peer in (key for key in live if members[key].role is Role.PEER):
            expected = client if found.carries_packets_of(peer) else found.relay
            assert fabric.owner(peer, address(client)) == expected
            mine = members[client].certified.wireguard in fabric.devices[peer].peers
            assert mine == (peer in found.all()) == (members[peer].certified.wireguard in fabric.devices[client].peers)


MESH_ADDRESS = IPv6Network((int(address(clients()[0])) >> 64 << 64, 64))[0]
"""An address of the overlay that belongs to no member."""


@QUICK
@given(st.integers(0, CLIENTS - 1), VIAS, DEAD)
def test_when_a_relay_dies_the_standby_takes_over_and_no_other_client_moves(
    client: int, vias: dict[int, list[int]], dead: frozenset[int]
) -> None:
    members, pruned = with_vias(vias), keys(dead)
    before = relays_of(members[clients()[client]], members, pruned)
    if before is None:
        return
    after = relays_of(members[clients()[client]], members, pruned | {before.relay})
    assert (after.relay if after is not None else None) == before.standby
    for other in clients():
        was, now = (relays_of(members[other], members, gone) for gone in (pruned, pruned | {before.relay}))
        assert was is not None
        assert was.relay == before.relay or (now is not None and now.relay == was.relay)


@pytest.mark.slow
def test_clients_spread_evenly_over_their_relays() -> None:
    ten = tuple(sorted(NodeKey(secret(f"even {number}").reveal()) for number in range(10)))
    rings = Rings.of(ten)
    many = [NodeKey(secret(f"client {number}").reveal()) for number in range(5000)]
    shares = Counter(rings.preferred_peers(key)[0] for key in many)
    standbys = Counter(rings.preferred_peers(key)[1] for key in many)
    assert max(shares.values()) < 1.5 * 500
    assert max(standbys.values()) < 1.5 * 500


@QUICK
@given(st.integers(0, CLIENTS - 1), st.frozensets(st.integers(0, PEERS - 1)))
def test_favourites_are_the_same_whether_the_dead_are_skipped_or_have_never_been(
    client: int, dead: frozenset[int]
) -> None:
    gone = frozenset(peers()[number] for number in dead)
    left = tuple(key for key in peers() if key not in gone)
    key = clients()[client]
    assert everybody().rings.preferred_peers(key, gone) == Rings.of(left).preferred_peers(key)


# The relay that a client's record names.


def update(choice: RelayChoice, now: float, dead: frozenset[NodeKey] = NOBODY, **others) -> float | None:
    """Returns when the choice wants the next update."""
    schedule = Schedule(now)
    choice.update(everybody(), dead, schedule, **others)
    return update(choice, now, dead, **others) if schedule.acted else schedule.deadline


def chosen_at(choice: RelayChoice, dead: frozenset[NodeKey], now: float) -> NodeKey | None:
    update(choice, now, dead)
    return choice.relay


def test_a_client_moves_at_once_when_its_relay_dies_and_returns_when_that_has_lived_for_a_minute() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own)
    assert chosen_at(choice, NOBODY, 0.0) == best
    assert chosen_at(choice, frozenset({best}), 1.0) == second
    assert update(choice, 1.0, frozenset({best})) is None
    assert chosen_at(choice, NOBODY, 5.0) == second
    assert update(choice, 5.0) == 5.0 + RETURN_AFTER
    assert chosen_at(choice, NOBODY, 5.0 + RETURN_AFTER - 0.1) == second
    assert chosen_at(choice, NOBODY, 5.0 + RETURN_AFTER) == best
    assert update(choice, 5.0 + RETURN_AFTER) is None


def test_a_peer_behind_nat_relays_only_while_no_other_peer_can() -> None:
    own, members = clients()[0], everybody()
    *gates, public = sorted(peers(), key=lambda key: key not in members.rings.preferred_peers(own))
    members = members.change(
        {key: replace(members[key], record=replace(members[key].record, diallable=False)) for key in gates}
    )
    choice = RelayChoice(own)
    choice.update(members, NOBODY, Schedule(0.0))
    assert choice.relay == public
    choice.update(members, frozenset([public]), Schedule(1.0))
    assert choice.relay in gates
    for now in (2.0, 2.0 + RETURN_AFTER):
        choice.update(members, NOBODY, Schedule(now))
    assert choice.relay == public
    # Only the relay and the standby have tunnels, so the failed peer does not stay silent.
    choice.update(members, NOBODY, Schedule(100.0), silent=frozenset([public]))
    for now in (101.0, 101.0 + RETURN_AFTER):
        choice.update(members, NOBODY, Schedule(now))
    assert choice.relay in gates


def test_a_peer_that_comes_and_goes_gets_no_client_back() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own, second)
    for now in range(0, 600, 30):
        assert chosen_at(choice, frozenset({best}) if now % 60 else NOBODY, now) == second


def test_a_client_keeps_what_its_last_record_named_and_stays_where_it_is_when_all_are_dead() -> None:
    own = clients()[0]
    third = next(key for key in peers() if key not in everybody().rings.preferred_peers(own))
    choice = RelayChoice(own, third)
    assert chosen_at(choice, NOBODY, 0.0) == third
    assert chosen_at(choice, frozenset(peers()), 100.0) == third


def test_a_record_names_the_relay_first_then_the_peers_of_the_routes_that_are_taken() -> None:
    own = clients()[0]
    choice = RelayChoice(own)
    assert choice.via(peers()) == ()
    update(choice, 0.0)
    assert choice.relay is not None
    assert choice.via([]) == (choice.relay,)
    others = [key for key in peers() if key != choice.relay]
    assert choice.via([*peers(), own]) == (choice.relay, *others)
    many = [NodeKey(secret(f"exit {number}").reveal()) for number in range(MAX_VIA_PEERS + 1)]
    assert choice.via(many)[0] == choice.relay
    assert len(choice.via(many)) == MAX_VIA_PEERS


def test_a_client_leaves_a_relay_that_does_not_answer_and_tries_others_until_one_does() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own, best)
    update(choice, 0.0, silent=frozenset({best}))
    assert choice.relay == second
    tried = set()
    for now in (0.0, 10.0, 20.0):
        # No other relay answers, either.
        tried.add(choice.relay)
        silent = frozenset({best, *tried})
        assert update(choice, now, silent=silent) == now + RELAY_TIMEOUT
        update(choice, now + RELAY_TIMEOUT, silent=silent)
        assert choice.relay not in silent
    now = 30.0
    update(choice, now)
    found = choice.relay
    update(choice, now + RETURN_AFTER / 2, silent=frozenset({best, second}))
    assert choice.relay == found


def test_while_all_tunnels_are_silent_a_client_takes_a_relay_that_gossips() -> None:
    own, silent = clients()[0], frozenset(everybody().peers)
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own, min(silent - {best, second}))
    for now, down in ((0.0, NOBODY), (10.0, NOBODY), (11.0, frozenset({best}))):
        update(choice, now, silent=silent, down=down)
    assert choice.relay == second


def test_a_client_of_late_peers_gives_each_relay_the_time_to_read_its_record() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own, best)
    assert update(choice, 0.0, silent=frozenset({best}), lag=10.0) == 20.0
    assert choice.relay == best
    update(choice, 20.0, silent=frozenset({best}), lag=10.0)
    assert choice.relay == second
    assert update(choice, 25.0, silent=frozenset({second}), lag=10.0) == 40.0
    assert choice.relay == second
    update(choice, 26.0, frozenset({second}), lag=10.0)
    assert choice.relay == best, "a dead relay is left at once"


def test_a_client_of_late_peers_rests_while_no_relay_can_replace_its_own() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice, unfit = RelayChoice(own, best), frozenset({best, second})
    update(choice, 0.0, unfit=unfit, lag=10.0)
    schedule = Schedule(30.0)
    choice.update(everybody(), frozenset(), schedule, unfit=unfit, lag=10.0)
    assert not schedule.acted, "the actor would spin"


def test_a_client_avoids_a_relay_that_does_not_suit_somebody_unless_there_is_no_other() -> None:
    own = clients()[0]
    best, second = everybody().rings.preferred_peers(own)
    choice = RelayChoice(own, best)
    update(choice, 0.0, unfit=frozenset({best}))
    assert choice.relay == second
    for now in range(1, 600, 30):
        update(choice, now, unfit=frozenset({best}))
        assert choice.relay == second
    update(choice, 600.0, unfit=frozenset({best, second}))
    assert choice.relay == second
    update(choice, 601.0, silent=frozenset({second}), unfit=frozenset({best, second}))
    assert choice.relay == best
