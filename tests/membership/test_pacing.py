"""How a peer with many clients paces rumours, snapshots and repairs, and what its clients forward."""

from functools import cache
from itertools import pairwise

import pytest

from actors.membership import repair_sessions, rumours
from actors.membership.join_bursts import (
    BATCH_SECONDS,
    CHANGE_BUCKET_CAPACITY,
    JOIN_BUCKET_CAPACITY,
    LONGEST_BATCH_SECONDS,
    QUIET_SECONDS,
)
from actors.membership.repair_sessions import TOTAL_REPAIR_BURST, ResponseLimits
from smeg import messages as m
from smeg.crdt.introduction import introduction_payload
from smeg.documents.certificates import Role
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord, read_record
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import grant
from tests.membership.cores import MESH, OTHERS, OWN, TALKER, core, received

PEER = OTHERS[0]
OTHER_DIGEST = b"a digest"


@cache
def client(number):
    return MESH.founder(f"client {number}", given=grant(Role.CLIENT))


def peer_with_clients():
    """The peer has just passed on a rumour, at the time 1."""
    made = core(known=[OWN, TALKER, PEER, *map(client, range(10))])
    tell(made, renaming(2), 1.0)
    return made


def tell(made, message, now):
    return [*made.handle(message, now), *made.settle(now)]


def news(*documents):
    return received(TALKER, pack(PayloadKind.DOCUMENTS, documents))


def renaming(counter):
    return news(TALKER.record(counter, OwnRecord(f"name-{counter}")).raw)


def opening(sender, digest):
    return received(sender, pack(PayloadKind.ROOT_DIGEST, [digest]))


def of_type(kind, out):
    return [message for message in out if isinstance(message, kind)]


def receivers(out):
    return {key for message in of_type(m.Spread, out) for key in message.to}


def clients_of(made):
    clients = set(made.store.roster.members.rings.clients_of(OWN.key))
    assert clients
    return clients


@pytest.fixture
def crowded(monkeypatch):
    """A peer whose few clients count as so many that it pauses for 3 s."""
    made = peer_with_clients()
    monkeypatch.setattr(rumours, "PAUSE_PER_CLIENT", 3.0 / len(clients_of(made)))
    return made


def test_a_crowded_peer_tells_peers_at_once_and_clients_in_a_batch(crowded):
    assert receivers(tell(crowded, renaming(3), 2.0)) == {PEER.key}
    assert receivers(tell(crowded, renaming(4), 3.0)) == {PEER.key}
    assert crowded.next_deadline() == pytest.approx(4.0)
    (batch,) = of_type(m.Spread, crowded.settle(4.01))
    assert set(batch.to) == clients_of(crowded)
    assert batch.payload == renaming(4).payload
    assert receivers(tell(crowded, renaming(5), 8.0)) == {PEER.key, *clients_of(crowded)}


def test_clients_that_only_lack_the_next_batch_cause_no_repairs(crowded):
    old, waiting = crowded.store.replica.digest.of(), client(0)
    assert {each.root for each in of_type(m.DigestChanged, tell(crowded, renaming(3), 2.0))} == {old}
    assert not crowded.handle(opening(waiting, old), 2.0)
    assert not crowded.handle(m.DigestDiffers(MESH.id, waiting.key), 2.0)
    assert crowded.handle(opening(waiting, OTHER_DIGEST), 2.0), "this client lacks more"
    assert crowded.handle(opening(PEER, old), 2.0)
    assert {each.root for each in of_type(m.DigestChanged, crowded.settle(4.01))} == {crowded.store.replica.digest.of()}
    assert crowded.handle(opening(waiting, old), 5.0), "the batch was lost"


def test_the_digest_shows_own_documents_while_their_batch_waits(crowded):
    out = tell(crowded, m.Publish(MESH.id, (OWN.record(2, OwnRecord("renamed")).raw,)), 2.0)
    assert receivers(out).isdisjoint(clients_of(crowded))
    assert {each.root for each in of_type(m.DigestChanged, out)} == {crowded.store.replica.digest.of()}


def in_burst():
    """Returns a peer at the time 3, and what it has sent for each of ten joins since the time 2."""
    made = peer_with_clients()
    return made, [tell(made, news(*client(10 + number).documents()), 2.0 + number / 10) for number in range(10)]


def test_the_first_joins_are_handled_at_once_and_the_rest_of_a_burst_together():
    made, outs = in_burst()
    singles, rest = outs[: int(JOIN_BUCKET_CAPACITY)], outs[int(JOIN_BUCKET_CAPACITY) :]
    assert all(of_type(m.MembersChanged, out) and receivers(out) > {PEER.key} for out in singles)
    assert all(not of_type(m.MembersChanged, out) and receivers(out) == {PEER.key} for out in rest)
    assert made.next_deadline() <= 2.4 + BATCH_SECONDS
    out = made.settle(2.4 + BATCH_SECONDS)
    assert [len(each.members) for each in of_type(m.MembersChanged, out)] == [23]
    (batch,) = of_type(m.Spread, out)
    assert {client(number).record().raw for number in range(14, 20)} <= set(unpack(batch.payload)[1])


def test_the_new_records_after_a_failover_are_handled_together_too():
    made = peer_with_clients()
    records = [client(number % 10).record(2 + number // 10, OwnRecord(f"new-{number}")).raw for number in range(20)]
    outs = [tell(made, news(record), 10.0 + number / 100) for number, record in enumerate(records)]
    assert sum(bool(of_type(m.MembersChanged, out)) for out in outs) == CHANGE_BUCKET_CAPACITY
    (snapshot,) = of_type(m.MembersChanged, made.settle(10.2 + BATCH_SECONDS))
    assert snapshot.members[client(9).key].record.name == "new-19"


def test_batches_grow_in_a_long_burst_and_a_later_single_join_does_not_wait():
    made, times = peer_with_clients(), [2.0 + number / 2 for number in range(30)]
    outs = {now: tell(made, news(*client(10 + number).documents()), now) for number, now in enumerate(times)}
    announced = [now for now, out in outs.items() if of_type(m.MembersChanged, out)]
    gaps = [later - earlier for earlier, later in pairwise(announced)]
    assert gaps == sorted(gaps)
    assert BATCH_SECONDS in gaps
    assert gaps[-2:] == [LONGEST_BATCH_SECONDS] * 2
    made.settle(20.0)
    out = tell(made, news(*client(40).documents()), times[-1] + QUIET_SECONDS)
    assert of_type(m.MembersChanged, out)
    assert receivers(out) > {PEER.key}


def test_a_burst_goes_on_between_the_batches_of_a_late_peer():
    made, numbers, announced = peer_with_clients(), iter(range(10, 40)), []
    for batch_at in (2.0, 7.0, 12.0):
        made.settle(batch_at - 1.0)
        for now in (batch_at, batch_at + 0.5, batch_at + 1.0):
            out = tell(made, news(*client(next(numbers)).documents(), *client(next(numbers)).documents()), now)
            announced += [now] if of_type(m.MembersChanged, out) else []
    assert len([now for now in announced if now >= 7.0]) <= 2, "at most one announcement for each batch"


def test_a_client_forwards_only_urgent_news_of_a_peer_but_all_other_documents():
    own = client(0)
    made = core(own=own, known=[own, client(1), TALKER, PEER])
    assert not receivers(tell(made, renaming(2), 1.0))
    assert receivers(tell(made, news(MESH.evict(client(1)).raw), 2.0)) == {PEER.key}
    own_record = m.Publish(MESH.id, (own.record(2, OwnRecord("renamed")).raw,))
    assert receivers(tell(made, own_record, 3.0)) == {TALKER.key, PEER.key}
    assert receivers(tell(made, introduction(client(2), None), 4.0)) == {TALKER.key, PEER.key}


def test_an_eviction_does_not_wait_for_the_end_of_a_burst():
    made, _ = in_burst()
    out = tell(made, news(MESH.evict(client(0)).raw), 3.0)
    (snapshot,) = of_type(m.MembersChanged, out)
    assert client(0).key not in snapshot.members
    assert receivers(out) > {PEER.key}


def introduction(node, sender):
    payload = introduction_payload(OTHER_DIGEST, node.certificates, read_record(node.record()))
    return m.Received(MESH.id, m.Channel.JOIN, sender, x25519_public(node.curve), payload)


def test_a_node_that_introduces_itself_in_a_burst_is_known_at_once():
    made, _ = in_burst()
    (snapshot,) = of_type(m.MembersChanged, tell(made, introduction(client(20), None), 3.0))
    assert client(20).key in snapshot.members


def test_only_an_unknown_member_gets_all_documents_because_its_digest_differs():
    made = peer_with_clients()
    assert not made.handle(introduction(client(0), client(0).key), 2.0)
    answers = of_type(m.SendNonMember, made.handle(introduction(client(20), None), 2.0))
    assert PEER.record().raw in [raw for answer in answers for raw in unpack(answer.payload)[1]]


def test_clients_together_get_few_repairs_and_take_none_from_peers(monkeypatch):
    monkeypatch.setattr(repair_sessions, "TOTAL_REPAIR_BURST", 3.0)
    made = peer_with_clients()
    assert sum(bool(made.handle(opening(client(number), OTHER_DIGEST), 2.0)) for number in range(10)) == 3
    assert not made.handle(m.DigestDiffers(MESH.id, client(9).key), 2.0)
    assert made.handle(opening(PEER, OTHER_DIGEST), 2.0)
    assert made.handle(opening(client(9), OTHER_DIGEST), 3.0)


def test_the_limits_hold_for_thousands_of_askers():
    askers, limits, made = [number.to_bytes(32) for number in range(3000)], ResponseLimits(lambda: None), []

    def make():
        made.append(1)
        return [bytes(1 << 20)]

    assert sum(limits.try_begin_repair(asker, 0.0) for asker in askers) == TOTAL_REPAIR_BURST
    answered = sum(bool(limits.answer(asker, make, 0.0)) for asker in askers)
    assert answered == len(made) == repair_sessions.TOTAL_RESPONSE_BURST / 2**20
    assert limits.answer(askers[-1], make, 1.0)


@pytest.mark.parametrize(("is_client", "is_rare"), [(True, True), (False, False)])
def test_an_offline_client_makes_only_peers_open_more_repair_rounds(is_client, is_rare):
    known = [OWN, TALKER, client(0), client(1)]
    made = core(own=client(0) if is_client else OWN, known=known, interval=10.0)
    tell(made, m.LivenessChanged(MESH.id, OWN.key, frozenset({client(1).key})), 1.0)
    out = [message for second in range(70, 670) for message in tell(made, m.Tick(), second)]
    rounds = sum(each.payload[:1] == PayloadKind.ROOT_DIGEST.value for each in of_type(m.SendMember, out))
    assert (0 < rounds < 20) if is_rare else (rounds > 50)
