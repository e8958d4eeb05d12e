"""The order in which the send queue hands out messages, what it drops, and when a `CatchUp` is answered."""

from collections import defaultdict
from random import Random

import pytest

from actors.gossip.edges import send_queue
from actors.gossip.edges.catch_ups import FlushBarriers
from actors.gossip.edges.send_queue import SendQueue
from smeg import messages as m
from smeg.wire.payloads import PayloadKind, pack
from tests.actors.gossip_samples import CLIENTS, EVICTION, HEARTBEAT, MEMBERSHIP, MESH, RUMOUR, beat

PEER = b"peer"
SLICE = 16


@pytest.fixture
def queue() -> SendQueue:
    return SendQueue(lambda mesh, key: key == PEER)


def copies(messages) -> list[tuple[bytes, bytes]]:
    """Each receiver with each payload."""
    return [(to, each.payload) for each in messages for to in (each.to if isinstance(each, m.Spread) else [each.to])]


def drained(queue: SendQueue) -> list[tuple[bytes, bytes]]:
    sent = [copy for _ in range(len(queue)) if queue for copy in copies(queue.take(SLICE))]
    assert not queue
    return sent


def by_receiver(sent) -> dict[bytes, list[bytes]]:
    found = defaultdict(list)
    for receiver, payload in sent:
        found[receiver].append(payload)
    return found


@pytest.mark.parametrize("seed", range(10))
def test_each_receiver_gets_all_news_and_the_last_heartbeat_in_their_order(queue, seed) -> None:
    random, put, sent = Random(seed), [], []
    for number in range(60):
        channel, payload = random.choice([(HEARTBEAT, beat(number)), (MEMBERSHIP, RUMOUR + bytes([number]))])
        to = tuple(random.sample([PEER, *CLIENTS[:50]], random.choice([1, 3, 45])))
        put.append(m.Spread(MESH, channel, to, payload))
        queue.put(put[-1])
        if random.random() < 0.5:
            sent += copies(queue.take(SLICE))
    got = by_receiver(sent + drained(queue))
    for receiver, payloads in by_receiver(copies(put)).items():
        last_beat = [each for each in payloads if not each.startswith(RUMOUR)][-1:]
        needed = {each for each in payloads if each.startswith(RUMOUR)}.union(last_beat, got[receiver])
        assert got[receiver] == [each for each in payloads if each in needed]


def test_a_message_to_a_crowd_holds_up_neither_peers_nor_single_clients(queue) -> None:
    queue.put(m.Spread(MESH, MEMBERSHIP, (*CLIENTS, PEER), RUMOUR))
    queue.put(m.SendMember(MESH, HEARTBEAT, CLIENTS[-1], b"!"))
    first = by_receiver(copies(queue.take(SLICE)))
    assert first[PEER] == [RUMOUR]
    assert first[CLIENTS[-1]] == [RUMOUR, b"!"]
    assert len(first) < SLICE


def test_a_newer_sign_of_life_replaces_the_older_one_of_its_kind_and_mesh(queue) -> None:
    for mesh, payload in [(MESH, beat(1)), ("other", beat(2)), *[(MESH, b"?"), (MESH, b"!")] * 2, (MESH, beat(3))]:
        queue.put(m.SendMember(mesh, HEARTBEAT, PEER, payload))
    assert by_receiver(drained(queue)) == {PEER: [beat(2), b"?", b"!", beat(3)]}
    assert queue.dropped == 0


def test_the_crowd_and_strangers_have_their_share_however_much_else_waits(queue) -> None:
    queue.put(m.Spread(MESH, HEARTBEAT, CLIENTS[:100], beat(1)))
    for client in CLIENTS[100:]:
        queue.put(m.SendMember(MESH, HEARTBEAT, client, b"!"))
        queue.put(m.SendNonMember(MESH, m.Channel.WELCOME, client, b"Y"))
    for _ in range(5):
        payloads = [payload for _, payload in copies(queue.take(SLICE))]
        assert payloads.count(beat(1)) == payloads.count(b"Y") == SLICE // send_queue.MIN_SHARE_DIVISOR


@pytest.mark.parametrize(("limit", "size"), [("MAX_MESSAGES", 1), ("MAX_BYTES", 10_000)])
def test_a_full_queue_drops_repairs_and_histories_first_and_then_news(monkeypatch, limit, size) -> None:
    monkeypatch.setattr(send_queue, limit, 10 * size)
    queue = SendQueue(lambda mesh, key: False)
    repair, history = pack(PayloadKind.ROOT_DIGEST, []), pack(PayloadKind.REFRESH, [])

    def kept_among(news: int) -> list[bytes]:
        for channel, payload in [(MEMBERSHIP, repair), (HEARTBEAT, history)]:
            queue.put(m.SendMember(MESH, channel, PEER, payload.ljust(size)))
        for channel, payload in [*[(MEMBERSHIP, RUMOUR)] * news, (MEMBERSHIP, EVICTION), (HEARTBEAT, beat(1))]:
            queue.put(m.Spread(MESH, channel, (PEER,), payload.ljust(size)))
        return [payload.rstrip(b" ") for _, payload in drained(queue)]

    assert kept_among(6) == [repair, history, *[RUMOUR] * 6, EVICTION, beat(1)]
    assert kept_among(8) == kept_among(20) == [*[RUMOUR] * 8, EVICTION, beat(1)]
    assert queue.dropped == 2 + 14


def test_answers_to_strangers_take_no_room_from_members_and_none_from_an_eviction(queue) -> None:
    for number in range(send_queue.MAX_MESSAGES_TO_NON_MEMBERS + 5):
        queue.put(m.SendNonMember(MESH, m.Channel.WELCOME, b"%d" % number, b"Y"))
    queue.put(m.SendNonMember(MESH, MEMBERSHIP, b"evicted", EVICTION))
    queue.put(m.SendMember(MESH, MEMBERSHIP, PEER, b"R"))
    assert queue.dropped == 6
    assert {(b"evicted", EVICTION), (PEER, b"R")} < set(drained(queue))


def test_a_node_that_is_always_late_catches_up_when_it_has_sent_and_then_read_each_connection(queue) -> None:
    catch_ups, connections, reached, read_since = FlushBarriers(queue), 100, set(), 0
    queue.put(m.Spread(MESH, HEARTBEAT, CLIENTS, beat(0)))
    catch_ups.note_heard(MESH, PEER, 1.0)
    catch_ups.add_barrier(m.CatchUp(MESH, 2.0))
    for number in range(1, 100):
        queue.put(m.Spread(MESH, HEARTBEAT, CLIENTS, beat(number)))
        reached.update(receiver for receiver, _ in copies(queue.take(SLICE)))
        catch_ups.after_send(connections, 3.0)
        read_since += 10 * (len(reached) == len(CLIENTS))
        if answers := catch_ups.poll_replies(10, is_more_waiting=True):
            break
    assert answers == [m.CaughtUp(MESH, 2.0, {PEER: 1.0}, 3.0)]
    assert read_since == connections
    assert not catch_ups.has_pending


def test_empty_sockets_end_the_wait_only_after_the_sending(queue) -> None:
    catch_ups = FlushBarriers(queue)
    queue.put(m.SendMember(MESH, HEARTBEAT, PEER, b"?"))
    for member in (PEER, b"gone"):
        catch_ups.note_heard(MESH, member, 1.0)
    catch_ups.members_changed(MESH, {PEER})
    catch_ups.add_barrier(m.CatchUp(MESH, 2.0))
    catch_ups.after_send(100, 2.5)
    assert catch_ups.poll_replies(0, is_more_waiting=False) == []
    queue.take(SLICE)
    catch_ups.after_send(100, 3.0)
    assert catch_ups.poll_replies(0, is_more_waiting=False) == [m.CaughtUp(MESH, 2.0, {PEER: 1.0}, 3.0)]


def test_a_replaceable_message_yields_only_to_the_next_replaceable_one(queue) -> None:
    payloads = [pack(PayloadKind.REFRESH, [bytes([number])]) for number in range(4)]
    for payload, is_replaceable in zip(payloads, (True, False, True, False), strict=True):
        queue.put(m.Spread(MESH, HEARTBEAT, tuple(CLIENTS[:3]), payload, is_replaceable))
    assert by_receiver(drained(queue)) == dict.fromkeys(CLIENTS[:3], payloads[1:])
