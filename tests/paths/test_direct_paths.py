"""Tunnels between members that cannot be dialled: either both ends use a direct tunnel, or neither does."""

from __future__ import annotations

import heapq
from itertools import count
from random import Random

import pytest

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.model.device import PeerStats
from smeg.paths.core import Paths
from smeg.paths.direct_paths import IDLE_TIMEOUT, KEEP_WHILE_PRUNED
from tests.builders import WALL, MadeMesh, NodeLedger, grant

MESH = MadeMesh("home")
PEERS = [MESH.founder(f"peer-{number}") for number in range(3)]
CLIENTS = [MESH.founder(f"client-{number}", given=grant(Role.CLIENT)) for number in range(2)]
NODES = {node.key: node for node in (*PEERS, *CLIENTS)}
ONE, TWO = sorted(node.key for node in CLIENTS)
OUTSIDE = {key: Endpoint(f"198.51.100.{number}", 51820) for number, key in enumerate(NODES)}
INSIDE = Endpoint("192.168.1.2", 51820)


class Mesh:
    """Cores that write to each other by gossip. A handshake succeeds as soon as both ends try the endpoint at which the
    other is seen from outside, if their NATs let that through."""

    def __init__(self, passable: bool = True, neighbours: bool = False) -> None:
        """`neighbours`: the clients are in one network, where they can connect to each other."""
        self.now = 0.0
        self.gone: frozenset[NodeKey] = frozenset()
        self.passable = passable
        self.messages = 0
        self._order = count()
        self._agenda: list[tuple[float, int, NodeKey, Message]] = []
        self.reports = {key: m.PathsChanged(MESH.id, 0) for key in NODES}
        self.cores = {key: self._core(key) for key in NODES}
        self._ledger = ledger = NodeLedger(MESH.id)
        for node in NODES.values():
            home = neighbours and node in CLIENTS
            own = OwnRecord(node.label, (Endpoint(INSIDE.host, 51800),), ()) if home else OwnRecord(node.label)
            ledger.take([*node.certificates, node.record(1, own).raw])
        seen = {node.wireguard_key: PeerStats(OUTSIDE[key], 1.0, 1, 1) for key, node in NODES.items()}
        self.seen = m.PeerStatsRead(MESH.id, seen)
        """The handshakes that a look at the tunnels shows. Nobody has looked yet."""
        self._members = m.MembersChanged(MESH.id, 1, ledger.members)
        for key in NODES:
            self.tell(key, self._members)

    def _core(self, key: NodeKey) -> Paths:
        return Paths(MESH.id, key, NODES[key].identity, Random(1), lambda: WALL + int(self.now), Random(1).randbytes)

    def restart(self, key: NodeKey, left: m.PathsInherited) -> None:
        """Start another daemon, which takes over the paths that the interface shows."""
        self.now += 2.0
        self.cores[key], self.reports[key] = self._core(key), m.PathsChanged(MESH.id, 0, left.hops, left.dialled)
        # In a daemon, the actors of the interface and of the paths hear of the members at about the same time.
        self.tell(key, left)
        self.tell(key, self._members)

    def rekey(self, key: NodeKey) -> None:
        """Replace the WireGuard key of a node. Its daemon has restarted its part in the mesh."""
        node = MESH.rekeyed(NODES[key])
        self._ledger.take([*node.certificates, node.record(2, OwnRecord(node.label)).raw])
        self._members = m.MembersChanged(MESH.id, 2, self._ledger.members)
        self.cores[key], self.reports[key] = self._core(key), m.PathsChanged(MESH.id, 0)
        for each in NODES:
            self.tell(each, self._members)

    def lose(self, *gone: NodeKey) -> None:
        """These members are dead, and all others know it."""
        self.gone = frozenset(gone)
        for key in NODES:
            self.tell(key, m.LivenessChanged(MESH.id, 1, 0, None, self.gone))

    def tell(self, key: NodeKey, message: Message) -> None:
        core = self.cores[key]
        if key in self.gone:
            return
        self._take(key, [*core.handle(message, self.now), *core.settle(self.now)])

    def end(self, key: NodeKey) -> None:
        """Remove the interface of a node. After that, it sends nothing more."""
        self._take(key, self.cores[key].end())
        self.cores[key] = self._core(key)

    def _take(self, key: NodeKey, messages: list[Message]) -> None:
        for out in messages:
            match out:
                case m.SendMember(mesh, channel, to, payload):
                    self.messages += 1
                    message = m.Received(mesh, channel, key, b"", payload)
                    heapq.heappush(self._agenda, (self.now + 0.02, next(self._order), to, message))
                case m.PeerStatsNeeded():
                    heapq.heappush(self._agenda, (self.now + 0.2, next(self._order), key, self.seen))
                case m.PathsChanged():
                    self.reports[key] = out
                    self._shake_hands()

    def _shake_hands(self) -> None:
        places = ({OUTSIDE[b], INSIDE} & {*self.reports[a].dialled.get(b, ())} for a, b in ((ONE, TWO), (TWO, ONE)))
        both = all(places)
        for key, other in ((ONE, TWO), (TWO, ONE)) if both and self.passable else ():
            shaken = m.TunnelsSeen(MESH.id, 1, {}, frozenset({other}))
            heapq.heappush(self._agenda, (self.now + 0.05, next(self._order), key, shaken))

    def talk(self, seconds: float, both: bool = True) -> None:
        """The two clients exchange packets for this long. Without `both`, only the first one reports it."""
        end = self.now + seconds
        while self.now < end:
            for key, other in ((ONE, TWO), (TWO, ONE)) if both else ((ONE, TWO),):
                self.tell(key, m.TunnelsUsed(MESH.id, 1, frozenset({other}), (INSIDE,)))
            self.rest(1.5)

    def rest(self, seconds: float) -> None:
        end = self.now + seconds
        while True:
            timers = [(at, key) for key, core in self.cores.items() if (at := core.next_deadline()) is not None]
            at, key = min(timers, default=(end, ONE))
            if self._agenda and self._agenda[0][0] <= min(at, end):
                self.now, _, key, message = heapq.heappop(self._agenda)
                self.tell(key, message)
            elif at < end:
                self.now = max(self.now, at)
                self.tell(key, m.Tick())
            else:
                break
        self.now = end

    def hops(self) -> tuple[NodeKey | None, NodeKey | None]:
        return self.reports[ONE].hops.get(TWO), self.reports[TWO].hops.get(ONE)


@pytest.mark.parametrize("both", [True, False])
def test_two_clients_that_talk_come_to_a_tunnel_of_their_own_and_leave_it_when_they_are_silent(both: bool) -> None:
    mesh = Mesh()
    mesh.talk(3.0, both)
    assert mesh.hops() == (TWO, ONE)
    before = mesh.messages
    mesh.talk(60.0)
    assert mesh.messages == before
    mesh.rest(IDLE_TIMEOUT + 5.0)
    assert mesh.hops() == (None, None)
    assert not any(report.dialled for report in mesh.reports.values())


@pytest.mark.parametrize("living", range(len(PEERS)))
def test_neighbours_find_each_other_without_a_relay(living: int) -> None:
    """All peers are dead, or only the relay is, and nobody has noticed it yet."""
    mesh = Mesh(neighbours=True)
    mesh.lose(*(peer.key for peer in PEERS[living:]))
    mesh.gone |= {peer.key for peer in PEERS}
    mesh.tell(TWO, m.TunnelsUsed(MESH.id, 1, frozenset(), (INSIDE,)))
    mesh.talk(3.0, both=False)
    assert mesh.hops() == (TWO, ONE)


def test_a_tunnel_outlives_a_rumour_that_its_other_end_is_dead() -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.tell(ONE, m.LivenessChanged(MESH.id, 1, 0, None, frozenset({TWO})))
    mesh.rest(KEEP_WHILE_PRUNED / 2)
    assert mesh.hops() == (TWO, ONE)
    mesh.tell(ONE, m.LivenessChanged(MESH.id, 2, 0, None, frozenset()))
    mesh.rest(2 * KEEP_WHILE_PRUNED)
    assert mesh.hops() == (TWO, ONE)
    mesh.lose(TWO)
    mesh.rest(KEEP_WHILE_PRUNED + 1.0)
    assert mesh.reports[ONE].hops == {}


def test_a_tunnel_that_falls_silent_is_left_by_both_ends_at_once() -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.tell(ONE, m.TunnelsSeen(MESH.id, 2, {TWO: m.Silence(mesh.now, ())}))
    mesh.rest(0.5)
    assert mesh.hops() == (None, None)


def between(one: NodeKey, two: NodeKey) -> m.PathsInherited:
    return m.PathsInherited(MESH.id, {two: two}, {two: (OUTSIDE[two],)})


@pytest.mark.parametrize(("own", "other"), [(ONE, TWO), (TWO, ONE)])
def test_a_restart_costs_no_tunnel(own: NodeKey, other: NodeKey) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.restart(own, between(own, other))
    assert mesh.hops() == (TWO, ONE)
    mesh.talk(60.0)
    assert mesh.hops() == (TWO, ONE)
    mesh.rest(IDLE_TIMEOUT + 5.0)
    assert mesh.hops() == (None, None)


@pytest.mark.parametrize("ended", [0, 1])
def test_a_node_that_removes_its_interface_ends_its_direct_paths(ended: int) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.end((ONE, TWO)[ended])
    mesh.rest(0.5)
    assert mesh.hops()[1 - ended] is None


@pytest.mark.parametrize("key", [ONE, TWO])
def test_a_member_with_a_new_key_is_relayed_until_there_is_a_new_direct_path(key: NodeKey) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.rekey(key)
    assert mesh.hops() == (None, None)
    mesh.talk(3.0)
    assert mesh.hops() == (TWO, ONE)


@pytest.mark.parametrize(("own", "other"), [(ONE, TWO), (TWO, ONE)])
def test_a_restarted_node_soon_learns_that_a_direct_path_has_ended(own: NodeKey, other: NodeKey) -> None:
    mesh = Mesh()
    mesh.restart(own, between(own, other))
    mesh.rest(0.5)
    assert mesh.hops() == (None, None)


def test_nats_that_let_nothing_through_are_tried_ever_more_seldom() -> None:
    mesh = Mesh(passable=False)
    mesh.talk(3600.0)
    assert mesh.hops() == (None, None)
    assert mesh.messages < 120
