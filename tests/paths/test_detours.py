"""Paths between peers whose tunnel does not answer: both ends use the same relay, and their tunnel again when it
works."""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.paths.detours import HIGHER_KEY_DELAY
from actors.paths.path_messages import Kind, PathMessage, forward, read, write
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.tunnels.interface import PeerStats
from tests.paths.cores import DELAY, KEYS, MESH, NODES, Cores, store_of

Pair = frozenset[NodeKey]
PAIRS = [frozenset(pair) for pair in combinations(KEYS, 2)]
STORE = store_of(NODES)


class Peers(Cores):
    """Peers whose devices report which tunnels answer."""

    def __init__(self, seed: int = 0) -> None:
        self.blocked: set[Pair] = set()
        self.relaying: set[NodeKey] = set()
        super().__init__(NODES, STORE, seed)

    def block(self, *pairs: Pair) -> None:
        """Lose WireGuard's packets between these pairs, and between no others."""
        self.blocked = set(pairs)
        for key in KEYS:
            lost = {other: m.Silence(self.now, ()) for pair in pairs if key in pair for other in pair - {key}}
            self.send(key, m.TunnelsPolled(MESH.id, lost, direct_works=frozenset(KEYS) - lost.keys()))

    def emitted(self, key: NodeKey, message: object) -> None:
        super().emitted(key, message)
        if isinstance(message, m.PathsChanged) and message.relays:
            self.relaying.add(key)

    def relay(self, one: NodeKey, other: NodeKey) -> NodeKey | None:
        return self.reports[one].hops.get(other)

    def has_detours(self) -> bool:
        return any(report.hops for report in self.reports.values())

    def arrives(self, one: NodeKey, other: NodeKey) -> bool:
        """Whether a packet arrives and is accepted. Through a relay, both ends have to name the same one, and it has to
        reach both."""
        there, back = self.relay(one, other), self.relay(other, one)
        if there is None or back is None:
            return there is back and frozenset({one, other}) not in self.blocked
        lines = {frozenset({one, there}), frozenset({there, other})}
        return there == back and there not in self.dead and not lines & self.blocked


def test_two_peers_that_lose_each_other_use_a_third_until_their_tunnel_answers() -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    assert peers.arrives(*pair)
    (relay,) = {peers.relay(KEYS[0], KEYS[1]), peers.relay(KEYS[1], KEYS[0])}
    assert peers.relaying == {relay}
    peers.block()
    peers.run(4.0)
    assert not peers.has_detours()
    assert peers.messages < 16


@pytest.mark.parametrize("with_proof", [(), (0,), (1,)])
def test_a_detour_stays_until_both_ends_have_proof_of_the_direct_path(with_proof: tuple[int, ...]) -> None:
    """A handshake through the relay ends the silence of a tunnel, too."""
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    for end, key in enumerate(KEYS[:2]):
        peers.send(key, m.TunnelsPolled(MESH.id, {}, direct_works=pair - {key} if end in with_proof else frozenset()))
    peers.run(20.0)
    assert peers.arrives(*pair)
    peers.block()
    peers.run(4.0)
    assert not peers.has_detours()


def test_two_that_are_relayed_learn_more_endpoints_of_each_other() -> None:
    peers = Peers()
    one, other, *relays = KEYS
    outer = {key: Endpoint(f"198.51.100.{number}", 51820) for number, key in enumerate(KEYS)}
    seen = {node.wireguard_key: PeerStats(outer[node.key], 1.0, 1, 1) for node in NODES}
    for relay in relays:
        peers.send(relay, m.PeerStatsRead(MESH.id, seen))
    for key, silent, last in ((one, other, 2), (other, one, 3)):
        inner = Endpoint(f"192.168.1.{last}", 51820)
        peers.send(key, m.TunnelsPolled(MESH.id, {silent: m.Silence(0.0, ())}, own_endpoints=(inner,)))
    peers.run(4.0)
    assert peers.reports[one].agreements[other].endpoints == (Endpoint("192.168.1.3", 51820), outer[other])
    assert peers.reports[other].agreements[one].endpoints == (Endpoint("192.168.1.2", 51820), outer[one])
    peers.block()
    peers.run(4.0)
    assert not peers.has_detours()


@pytest.mark.parametrize("loser", [0, 1])
def test_their_own_tunnel_is_used_again_though_one_of_them_has_lost_the_relay_meanwhile(loser: int) -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    peers.block(frozenset({KEYS[loser], peers.relay(KEYS[0], KEYS[1])}))
    peers.run(4.0)
    assert peers.arrives(*pair)


@given(st.lists(st.lists(st.sampled_from(PAIRS), unique=True, max_size=4), min_size=2, max_size=4), st.integers(0, 99))
def test_peers_with_a_tunnel_or_a_relay_reach_each_other_after_any_earlier_blocks(
    changes: list[list[Pair]], seed: int
) -> None:
    peers = Peers(seed)
    for blocked in changes:
        peers.block(*blocked)
        peers.run(5.0)
    peers.run(200.0)
    assert all(peers.arrives(*pair) for pair in PAIRS)


@pytest.mark.parametrize("seed", range(4))
def test_requests_that_cross_lead_to_one_relay_without_a_timeout(seed: int) -> None:
    peers = Peers(seed)
    lower, higher = KEYS[:2]
    peers.send(higher, m.TunnelsPolled(MESH.id, {lower: m.Silence(0.0, ()), KEYS[2]: m.Silence(0.0, ())}))
    peers.run(HIGHER_KEY_DELAY + DELAY)
    peers.send(lower, m.TunnelsPolled(MESH.id, {higher: m.Silence(peers.now, ())}))
    peers.run(10 * DELAY)
    assert peers.relay(lower, higher) == peers.relay(higher, lower) in KEYS[3:]


def test_when_the_relay_dies_another_takes_over() -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    peers.kill(peers.relay(KEYS[0], KEYS[1]))
    peers.run(4.0)
    assert peers.arrives(*pair)


@pytest.mark.slow
@given(st.lists(st.sampled_from(PAIRS), unique=True, max_size=9), st.integers(0, 99))
def test_peers_with_a_common_relay_reach_each_other(blocked: list[Pair], seed: int) -> None:
    peers = Peers(seed)
    peers.block(*blocked)
    peers.run(200.0)
    for pair in PAIRS:
        one, other = pair
        relays = [
            key for key in KEYS if key not in pair and not {pair ^ {key, one}, pair ^ {key, other}} & peers.blocked
        ]
        assert peers.arrives(one, other) == (pair not in peers.blocked or bool(relays))
    peers.block()
    peers.run(200.0)
    assert not peers.has_detours()


def test_a_relay_remembers_requests_for_direct_paths_only_between_members() -> None:
    relay, author, addressee, stranger = NODES[:4]
    cores = Cores([relay], store_of([relay, author, addressee]), seed=1)
    core = cores.cores[relay.key]
    for to in (addressee, stranger):
        core._watch_for_direct_agreement(PathMessage(Kind.DIRECT, author.key, to.key, 7))
    assert list(core._direct_requests) == [(author.key, addressee.key)]
    cores.send(relay.key, m.MembersChanged(MESH.id, store_of([relay, author]).members))
    assert not core._direct_requests


def test_forged_and_damaged_messages_are_refused() -> None:
    one, other, third = NODES[:3]
    payload = write(MESH.id, PathMessage(Kind.RELAY, one.key, other.key, 7), one.identity)
    message = read(MESH.id, payload)
    assert message == PathMessage(Kind.RELAY, one.key, other.key, 7)
    assert read(MESH.id, forward(message.forwarded(None), payload)).hops == 1
    with pytest.raises(RemoteError):
        read(MESH.id, write(MESH.id, message, third.identity))
    with pytest.raises(RemoteError):
        read("other", payload)
    for at in range(len(payload)):
        broken = payload[:at] + bytes([payload[at] ^ 1]) + payload[at + 1 :]
        try:
            found = read(MESH.id, broken)
        except RemoteError:
            continue
        assert (found.kind, found.author, found.to, found.number) == (message.kind, one.key, other.key, 7)
