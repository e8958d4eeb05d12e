"""Paths between peers whose tunnel does not answer: both ends use the same relay, and their tunnel again when it
works."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Mapping
from itertools import combinations, count
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.errors import RemoteError
from smeg.model.device import PeerStats
from smeg.paths.core import Paths
from smeg.paths.path_messages import Kind, PathMessage, forward, read, write
from tests.builders import WALL, MadeMesh, NodeLedger

MESH = MadeMesh("home")
NODES = sorted((MESH.founder(f"node-{number}") for number in range(6)), key=lambda node: node.key)
DELAY = 0.02
Pair = frozenset[NodeKey]


def members(nodes: Iterable = NODES) -> m.MembersChanged:
    ledger = NodeLedger(MESH.id)
    for node in nodes:
        ledger.take(node.documents())
    return m.MembersChanged(MESH.id, 1, ledger.members)


MEMBERS = members()


class Peers:
    """Cores that write to each other by gossip, which always arrives, and devices that see which tunnels answer."""

    def __init__(self, seed: int = 0) -> None:
        self.now = 0.0
        self.blocked: set[Pair] = set()
        self.cores = {
            node.key: Paths(
                MESH.id, node.key, node.identity, Random(seed), lambda: WALL + int(self.now), Random(seed).randbytes
            )
            for node in NODES
        }
        self.hops: dict[NodeKey, dict[NodeKey, NodeKey]] = {key: {} for key in self.cores}
        self.also_at: dict[NodeKey, Mapping[NodeKey, tuple[Endpoint, ...]]] = {}
        self.relaying: set[NodeKey] = set()
        self.messages = 0
        self._versions = count(1)
        self._agenda: list[tuple[float, int, NodeKey, Message]] = []
        for key in self.cores:
            self.tell(key, MEMBERS)

    def block(self, *pairs: Pair) -> None:
        """Lose WireGuard's packets between these pairs, and between no others."""
        self.blocked = set(pairs)
        for key in self.cores:
            lost = {other: m.Silence(self.now, ()) for pair in pairs if key in pair for other in pair - {key}}
            self.tell(key, m.TunnelsSeen(MESH.id, next(self._versions), lost))

    def die(self, *keys: NodeKey) -> None:
        for key in keys:
            self.cores.pop(key)
        for key in self.cores:
            self.tell(key, m.LivenessChanged(MESH.id, next(self._versions), 1, None, frozenset(keys)))

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        while True:
            timers = [(at, 0, key) for key, core in self.cores.items() if (at := core.next_deadline()) is not None]
            timer = min(timers, default=(end, 0, None))
            message = self._agenda[0][0] if self._agenda else end
            if min(timer[0], message) >= end:
                break
            if message <= timer[0]:
                self.now, _, key, message = heapq.heappop(self._agenda)
                if key in self.cores:
                    self.tell(key, message)
            else:
                self.now = max(self.now, timer[0])
                self.tell(timer[2], m.Tick())
        self.now = end

    def tell(self, key: NodeKey, message: Message) -> None:
        core = self.cores[key]
        for out in [*core.handle(message, self.now), *core.settle(self.now)]:
            match out:
                case m.SendMember(mesh, channel, to, payload):
                    self.messages += 1
                    received = m.Received(mesh, channel, key, b"", payload)
                    heapq.heappush(self._agenda, (self.now + DELAY, next(self._versions), to, received))
                case m.PathsChanged():
                    self.hops[key], self.also_at[key] = dict(out.hops), out.extra_endpoints
                    self.relaying |= {key} if out.relays else set()

    def arrives(self, one: NodeKey, other: NodeKey) -> bool:
        """Whether a packet arrives and is accepted. Through a relay, both ends have to name the same one, and it has to
        reach both."""
        there, back = self.hops[one].get(other), self.hops[other].get(one)
        if there is None or back is None:
            return there is back and frozenset({one, other}) not in self.blocked
        lines = {frozenset({one, there}), frozenset({there, other})}
        return there == back and there in self.cores and not lines & self.blocked


KEYS = [node.key for node in NODES]
PAIRS = [frozenset(pair) for pair in combinations(KEYS, 2)]


def test_two_peers_that_lose_each_other_send_by_way_of_a_third_and_back_when_their_tunnel_answers() -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    assert peers.arrives(*pair)
    (relay,) = {peers.hops[KEYS[0]][KEYS[1]], peers.hops[KEYS[1]][KEYS[0]]}
    assert peers.relaying == {relay}
    peers.block()
    peers.run(4.0)
    assert not any(peers.hops.values())
    assert peers.messages < 16


def test_two_that_are_relayed_learn_where_else_to_look_for_each_other() -> None:
    peers = Peers()
    one, other, *relays = KEYS
    outer = {key: Endpoint(f"198.51.100.{number}", 51820) for number, key in enumerate(KEYS)}
    seen = {node.wireguard_key: PeerStats(outer[node.key], 1.0, 1, 1) for node in NODES}
    for relay in relays:
        peers.tell(relay, m.PeerStatsRead(MESH.id, seen))
    for key, silent, last in ((one, other, 2), (other, one, 3)):
        inner = Endpoint(f"192.168.1.{last}", 51820)
        peers.tell(key, m.TunnelsSeen(MESH.id, 9, {silent: m.Silence(0.0, ())}, own_endpoints=(inner,)))
    peers.run(4.0)
    assert peers.also_at[one] == {other: (Endpoint("192.168.1.3", 51820), outer[other])}
    assert peers.also_at[other] == {one: (Endpoint("192.168.1.2", 51820), outer[one])}
    peers.block()
    peers.run(4.0)
    assert not any(peers.also_at.values())


@pytest.mark.parametrize("loser", [0, 1])
def test_their_own_tunnel_is_used_again_though_one_of_them_has_lost_the_relay_meanwhile(loser: int) -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    peers.block(frozenset({KEYS[loser], peers.hops[KEYS[0]][KEYS[1]]}))
    peers.run(4.0)
    assert peers.arrives(*pair)


@settings(max_examples=60, deadline=None)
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


def test_when_the_relay_dies_another_takes_over() -> None:
    peers = Peers()
    pair = frozenset(KEYS[:2])
    peers.block(pair)
    peers.run(4.0)
    peers.die(peers.hops[KEYS[0]][KEYS[1]])
    peers.run(4.0)
    assert peers.arrives(*pair)


@settings(max_examples=60, deadline=None)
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
    assert not any(peers.hops.values())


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
