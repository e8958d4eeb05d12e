"""A newcomer receives the documents of a mesh, and never counts a node as a member that is none."""

from functools import cache
from random import Random

import pytest

from actors.membership.core import Membership
from actors.membership.state_transfer import (
    INTERRUPTED_AFTER,
    OVERDUE_AFTER,
    StateTransfer,
    read_part,
    read_taken_numbers,
)
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.errors import RemoteError
from smeg.model.membership.initial_sync import InitialSync
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, pack, unpack
from tests.helpers.builders import VERIFIER, WALL, Invite, MadeMesh, Node, NodeStore

MESH = MadeMesh("first state")
PEER, NEWCOMER = MESH.founder("peer"), MESH.founder("newcomer")


@cache
def past() -> NodeStore:
    """A mesh with members, and with nodes that have left, were evicted, are orphaned, or are in quarantine."""
    store, wide, narrow = NodeStore(MESH.id), MESH.invite("wide", uses=500), MESH.invite("narrow", uses=45)

    def joined(name: str, count: int, invite: Invite = wide, by: Node = PEER) -> list[Node]:
        nodes = [MESH.joined(f"{name} {number}", invite, by, proven=False) for number in range(count)]
        store.take(raw for node in nodes for raw in node.documents())
        return nodes

    store.take([*PEER.documents(), *NEWCOMER.documents()])
    members = joined("member", 60)
    store.take(node.annex("ipv4", 2, b"%d" % number).raw for number, node in enumerate(members, 1))
    store.take(node.leave(2).raw for node in joined("left", 40))
    evicted = joined("evicted", 10)
    joined("orphan", 10, by=evicted[0])
    store.take(MESH.evict(node).raw for node in evicted)
    joined("quarantined", 46, narrow)
    assert len(store.members) == 62
    return store


def whole_state() -> list[bytes]:
    return StateTransfer(PEER.key, past().store).payloads_for(past().members[NEWCOMER.key])


class Newcomer:
    def __init__(self) -> None:
        node, store = NEWCOMER, DocumentStore(MESH.id, VERIFIER)
        keys = node.key, node.identity, node.curve
        self.core = Membership(MESH.id, *keys, store, Random(1), lambda: WALL, 1e6, node.documents(), True)
        self.out = self.core.begin(0.0)

    def receive(self, *payloads: bytes, channel: m.Channel = m.Channel.MEMBERSHIP) -> None:
        curve = past().members[PEER.key].certified.curve
        for payload in payloads:
            self.out += self.core.handle(m.Received(MESH.id, channel, None, curve, payload), 0.0)
            self.out += self.core.settle(0.0)

    def snapshots(self) -> list[m.MembersChanged]:
        return [message for message in self.out if isinstance(message, m.MembersChanged)]

    def wait(self, until: float) -> InitialSync:
        self.out += self.core.settle(until)
        return self.snapshots()[-1].initial_sync

    def saw_only_members(self) -> bool:
        return all(snapshot.members.keys() <= past().members.keys() for snapshot in self.snapshots())


@pytest.mark.slow
def test_the_members_come_first_and_nobody_else_ever_counts() -> None:
    newcomer, (numbers, first, *rest) = Newcomer(), whole_state()
    newcomer.receive(numbers, first)
    snapshot = newcomer.snapshots()[-1]
    assert PEER.key in snapshot.members
    assert len(snapshot.members) > 20
    assert (snapshot.initial_sync, snapshot.taken_numbers) == (InitialSync.UNDER_WAY, set(range(1, 61)))
    newcomer.receive(*rest)
    assert newcomer.saw_only_members()
    assert newcomer.snapshots()[-1].initial_sync is InitialSync.COMPLETE
    assert newcomer.snapshots()[-1].members.keys() == past().members.keys()
    assert newcomer.core.store.replica == past().replica


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(3))
def test_parts_may_overtake_each_other_and_come_twice(seed: int) -> None:
    newcomer, payloads = Newcomer(), whole_state()
    assert max(map(len, payloads)) <= MAX_PAYLOAD
    last, *others = Random(seed).sample(payloads[1:], len(payloads) - 1)
    newcomer.receive(*others, others[0])
    assert newcomer.snapshots()[-1].initial_sync is InitialSync.UNDER_WAY
    newcomer.receive(last)
    assert newcomer.saw_only_members()
    assert newcomer.snapshots()[-1].initial_sync is InitialSync.COMPLETE
    assert newcomer.core.store.replica == past().replica


def test_a_state_with_more_parts_than_numbers_never_counts_as_complete(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.membership.state_transfer._MAX_PARTS", 1)
    newcomer, (only_part,) = Newcomer(), whole_state()
    newcomer.receive(only_part)
    assert newcomer.snapshots()[-1].initial_sync is InitialSync.UNDER_WAY


def test_no_record_is_sent_before_its_removal() -> None:
    member_payloads, others = past().store.repair.full_state((PEER.key, NEWCOMER.key), past().members, reserved=0)
    for payloads in ([*member_payloads, *others], past().store.repair.documents(past().replica)):
        store = NodeStore(MESH.id)
        for kind, items in map(unpack, payloads):
            assert kind is PayloadKind.DOCUMENTS
            store.take(items)
            assert store.members.keys() <= {*past().members, *past().roster.quarantined}
        assert store.replica == past().replica


def test_a_lost_payload_is_noticed_and_waited_for_only_so_long() -> None:
    newcomer, (numbers, first, _, *rest) = Newcomer(), whole_state()
    newcomer.receive(numbers, first, *rest)
    assert newcomer.wait(INTERRUPTED_AFTER - 0.1) is InitialSync.UNDER_WAY
    assert newcomer.wait(INTERRUPTED_AFTER) is InitialSync.INTERRUPTED
    assert newcomer.wait(INTERRUPTED_AFTER + OVERDUE_AFTER) is InitialSync.OVERDUE
    newcomer.receive(*whole_state())
    assert newcomer.snapshots()[-1].initial_sync is InitialSync.COMPLETE


def test_a_peer_that_lacks_documents_lets_nobody_in() -> None:
    newcomer = Newcomer()
    newcomer.receive(pack(PayloadKind.JOIN_REQUEST, []), channel=m.Channel.JOIN)
    (answer,) = (unpack(each.payload) for each in newcomer.out if isinstance(each, m.SendNonMember))
    assert (answer[0], answer[1][0]) == (PayloadKind.REFUSED, b"no-authority")


@pytest.mark.parametrize("items", [[], [bytes(7)], [bytes(3), b""]])
def test_broken_parts_and_lists_are_refused(items: list[bytes]) -> None:
    for read in (read_part, read_taken_numbers):
        with pytest.raises(RemoteError):
            read(items)
