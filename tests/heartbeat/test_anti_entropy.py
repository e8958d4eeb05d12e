"""Heartbeats show that another node knows other deaths or documents. A difference that lasts is repaired."""

import pytest

from actors.heartbeat.anti_entropy import REPAIR_INTERVAL
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model.timeouts import MIN_REPAIR_DELAY
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import FAST, FIRST, LAST, MESH, PEERS, SECOND, OneCore, members
from tests.helpers.established_mesh import EstablishedMesh


def test_a_watched_member_whose_digest_keeps_differing_is_sent_the_deaths_and_the_answers() -> None:
    node = OneCore(SECOND, detection=FAST)
    claim = StateUpdate(LAST, 0, 0, MemberState.DEAD)
    node.receive(pack(PayloadKind.STATE_UPDATES, [claim.raw]))
    node.emitted.clear()
    for _ in range(4):
        node.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), PEERS[2])
        node.pass_time(0.5)
    assert (PEERS[2], pack(PayloadKind.STATE_UPDATES, [claim.raw])) in node.sent()
    assert (PEERS[2], node.core._roll_call.history()) in node.sent()


def repaired_with(node: OneCore, sender: NodeKey, *roots: bytes) -> list[float]:
    """The times at which a repair begins with a member that this node does not watch. The member sends a heartbeat with
    one of these digests every half second."""
    began = []
    for root in roots:
        node.emitted.clear()
        node.receive(HeartbeatMessage(node.core._roll_call.epoch, root, 0, 0.0).pack(PayloadKind.BEAT.value), sender)
        began += [node.now for message in node.emitted if message == m.DigestDiffers(MESH.id, sender)]
        node.pass_time(0.5)
    return began


def test_an_unwatched_sender_of_heartbeats_with_another_replica_is_repaired() -> None:
    """A node that knows only a part of the mesh sends its heartbeats to the wrong members. Only these can notice it."""
    known = members(30)
    stranger = next(key for key in known if key not in (FIRST, *known.rings.subjects(FIRST)))
    node = OneCore(FIRST, known, detection=FAST)
    own, others = bytes(8), b"\x01" * 8
    assert repaired_with(node, stranger, *[own] * 4) == []
    node.deliver(m.DigestChanged(MESH.id, b"\x02" * 8))
    began = node.now
    times = repaired_with(node, stranger, *[others] * 18)
    assert len(times) == 2
    assert times[0] > began + MIN_REPAIR_DELAY
    assert times[1] >= times[0] + REPAIR_INTERVAL


def repairs(*differing: bytes) -> list[float]:
    """The times, in seconds, at which a repair begins with a watched member. It sends a heartbeat with one of these
    digests every half second."""
    node = OneCore(SECOND, detection=FAST)
    node.deliver(m.DigestChanged(MESH.id, OWN_ROOT))
    watched = next(message for message in node.emitted if isinstance(message, m.MonitoredMembers)).members
    began = []
    for root in differing:
        node.emitted.clear()
        node.receive(HeartbeatMessage(0, root, 0, 0.0).pack(PayloadKind.BEAT.value), watched[0])
        began += [node.now - 100.0 for message in node.emitted if isinstance(message, m.DigestDiffers)]
        node.pass_time(0.5)
    return began


OWN_ROOT, OTHER = b"the same", b"otherone"


def test_a_replica_that_differs_for_longer_than_news_takes_is_repaired_every_five_seconds() -> None:
    news = [OTHER, OTHER, OWN_ROOT] * 4
    assert repairs(*[OTHER] * 30) == [1.0, 6.0, 11.0]
    assert repairs(*news) == []


RARELY = 3600.0
"""Seconds between the routine repairs, which need no cause."""


def missed_is_repaired() -> bool:
    """One of twelve nodes misses the new record of another. Returns whether it has the record three seconds later."""
    mesh = EstablishedMesh(12, repair_interval=RARELY)
    mesh.begin()
    mesh.network.partition([mesh.hosts[7].station.curve])
    mesh.change_record(mesh.hosts[3])
    mesh.run(2.0)
    mesh.network.heal()
    assert len(mesh.roots()) == 2
    return mesh.run(3.0, lambda: len(mesh.roots()) == 1)


@pytest.mark.slow
def test_a_missed_record_is_repaired_within_seconds() -> None:
    assert missed_is_repaired()


@pytest.mark.parametrize("lag", [0.0, 3.0])
def test_a_repair_waits_for_the_news_that_a_late_member_has_yet_to_read(lag: float) -> None:
    node = OneCore(SECOND, detection=FAST)
    began = node.now
    while m.DigestDiffers(MESH.id, PEERS[2]) not in node.emitted and node.now < began + 10:
        node.receive(HeartbeatMessage(0, b"\x01" * 8, 0, lag).pack(PayloadKind.BEAT.value), PEERS[2])
        node.pass_time(0.25)
    assert node.now - began == pytest.approx(MIN_REPAIR_DELAY + lag, abs=0.5)
