"""Gossip between membership cores: who gets a rumour, and with which members a node compares its replica."""

from collections import deque
from collections.abc import Iterable

import pytest

from actors.membership import repair_rounds
from actors.membership.core import Membership
from scenarios.simulated.simulation import World
from smeg import messages as m
from smeg.documents.keys import NodeKey, x25519_public
from smeg.documents.signing import Document
from smeg.wire.payloads import PayloadKind
from tests.helpers.builders import Node
from tests.membership.cores import MESH, OTHERS, OWN, TALKER, core, spread

ROOT = PayloadKind.ROOT_DIGEST.value
TWENTY = tuple(MESH.founder(f"member {number}") for number in range(20))
MOST = 2000
"""Messages after which a `Gossip` stops, so that endless gossip is noticed."""


class Gossip:
    """Cores whose messages to each other arrive at once, or never."""

    def __init__(self, cores: dict[Node, Membership]) -> None:
        self.cores = cores
        self.now = 1.0
        self.deaf: set[Node] = set()
        self.sent = 0
        """The number of messages sent."""
        self._in_flight: deque[tuple[Node, Node, m.Channel, bytes]] = deque()

    def deliver(self, node: Node, message: object) -> None:
        """Deliver a message to one node, and then all messages that follow from it."""
        self._take(node, message)
        while self._in_flight and self.sent < MOST:
            sender, to, channel, payload = self._in_flight.popleft()
            known = sender.key if sender.key in self.cores[to].store.roster.members else None
            self._take(to, m.Received(MESH.id, channel, known, x25519_public(sender.curve), payload))

    def think_dead(self, dead: Node, *others: Node) -> None:
        for node in others:
            self.deliver(node, m.LivenessChanged(MESH.id, OWN.key, frozenset({dead.key}), frozenset()))

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        while self.now < end:
            for node in self.cores:
                self.deliver(node, m.Tick())
            self.now += 1.0

    def _take(self, node: Node, message: object) -> None:
        made = self.cores[node]
        for sent in [*made.handle(message, self.now), *made.settle(self.now)]:
            match sent:
                case m.SendMember():
                    self._send(node, [sent.to], sent)
                case m.Spread():
                    self._send(node, sent.to, sent)
                case m.SendNonMember():
                    to = [other.key for other in self.cores if x25519_public(other.curve) == sent.to]
                    self._send(node, to, sent)

    def _send(self, sender: Node, to: Iterable[NodeKey], sent: m.SendMember | m.Spread | m.SendNonMember) -> None:
        self.sent += len(tuple(to))
        for node in self.cores:
            if node.key in to and node not in self.deaf:
                self._in_flight.append((sender, node, sent.channel, sent.payload))

    def holders(self, document: Document) -> set[Node]:
        return {node for node, made in self.cores.items() if document.raw in statements(made)}


def statements(made: Membership) -> set[bytes]:
    replica = made.store.replica
    return {statement.document.raw for node in replica for statement in replica.statements(node)}


def test_news_goes_only_to_the_neighbours_on_three_rings() -> None:
    made = core(known=TWENTY)
    near = made.store.roster.members.rings.neighbours(OWN.key)
    (pushed,) = spread(made, next(node for node in TWENTY if node.key == near[0]), TWENTY[-1].record(2))
    assert sorted(pushed.to) == sorted(near[1:])
    assert len(near) <= 6


def test_a_rumour_costs_at_most_six_messages_a_member_and_ends_by_itself() -> None:
    gossip = Gossip({node: core(own=node, known=TWENTY) for node in TWENTY})
    # Nobody starts a repair yet.
    gossip.now = 0.0
    newest = TWENTY[0].record(2)
    gossip.deliver(TWENTY[0], m.Publish(MESH.id, (newest.raw,)))
    assert gossip.holders(newest) == set(TWENTY)
    assert gossip.sent <= 6 * len(TWENTY)


# Repairs with members that are thought dead.


def test_a_member_whose_daemon_was_down_gets_repairs_too() -> None:
    made = core()
    others = frozenset(node.key for node in (TALKER, *OTHERS))
    made.handle(m.LivenessChanged(MESH.id, OWN.key, frozenset(), others), 0.0)
    out = made.settle(1.0)
    (opening,) = [message for message in out if isinstance(message, m.SendMember) and message.payload[:1] == ROOT]
    assert opening.to in others


def targets(count: int, *silent: Node) -> list[NodeKey]:
    """The members with which the next repairs begin, `count` of them, while the silent members are thought dead."""
    made, found = core(), list[NodeKey]()
    made.handle(m.LivenessChanged(MESH.id, OWN.key, frozenset(node.key for node in silent), frozenset()), 0.0)
    while len(found) < count:
        out = made.settle(made.next_deadline() or 0.0)
        found += [sent.to for sent in out if isinstance(sent, m.SendMember) and sent.payload[:1] == ROOT]
    return found


def test_one_repair_in_four_is_with_somebody_who_is_thought_dead() -> None:
    dead = {node.key for node in OTHERS[:3]}
    found = targets(400, *OTHERS[:3])
    assert 80 < sum(key in dead for key in found) < 120
    assert dead <= set(found)


def test_a_dead_member_is_tried_by_a_few_and_not_by_a_quarter_of_all(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repair_rounds, "TRIES_PER_OFFLINE_PEER", 1)
    tried = targets(400, OTHERS[0]).count(OTHERS[0].key)
    assert 20 < tried < 55, "by each of eleven in one of eleven intervals"


def comes_to_know_all(share: float, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Whether a member that has lost everything, and is thought dead, knows all members again after five minutes."""
    monkeypatch.setattr(repair_rounds, "OFFLINE_FRACTION", share)
    nodes = (lost, *living) = (OWN, TALKER, *OTHERS[:3])
    gossip = Gossip({node: core(own=node, known=[lost] if node is lost else nodes, interval=10.0) for node in nodes})
    gossip.think_dead(lost, *living)
    gossip.run(300.0)
    return len(gossip.cores[lost].store.roster.members) == len(nodes)


def is_repaired_beside_the_dead(share: float, monkeypatch: pytest.MonkeyPatch) -> bool:
    """One of five members is dead for good, and another one has missed a record. Returns whether it has the record
    after five minutes."""
    monkeypatch.setattr(repair_rounds, "OFFLINE_FRACTION", share)
    nodes = (dead, missed, writer, *others) = (OWN, TALKER, *OTHERS[:3])
    gossip = Gossip({node: core(own=node, known=nodes, interval=10.0) for node in nodes})
    gossip.think_dead(dead, missed, writer, *others)
    gossip.deaf = {dead, missed}
    newest = writer.record(2)
    gossip.deliver(writer, m.Publish(MESH.id, (newest.raw,)))
    gossip.deaf = {dead}
    del gossip.cores[dead]
    gossip.run(300.0)
    return missed in gossip.holders(newest)


@pytest.mark.slow
def test_repairs_reach_a_member_that_is_thought_dead_and_still_reach_the_living(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert comes_to_know_all(0.25, monkeypatch)
    assert not comes_to_know_all(0.0, monkeypatch)
    assert is_repaired_beside_the_dead(0.25, monkeypatch)
    assert not is_repaired_beside_the_dead(1.0, monkeypatch)


@pytest.mark.slow
@pytest.mark.parametrize("apart_for", [0, 60])
def test_documents_cross_through_a_client_between_two_peers_that_cannot_reach_each_other(apart_for: int) -> None:
    world = World(1, 3)
    *peers, client = world.hosts
    for host in world.hosts:
        host.start(role="client" if host is client else "peer")
    world.run(1)
    world.form()
    world.run(10)
    world.network.separate([(peers[0].name, peers[1].name)])
    world.run(apart_for)
    for author, other in (peers, peers[::-1]):
        alias = f"alias-of-{author.name}"
        author.ask("put-alias", mesh="demo", alias=alias)
        world.run(4)
        assert alias in str(other.dashboard.members("demo"))
