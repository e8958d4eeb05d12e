"""Clients that lose both of their peers at once, and the replacements too. They must not be thought dead, and they must
learn which members are."""

import pytest

from actors.heartbeat import isolation
from actors.heartbeat import roll_call as refreshing
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.heartbeat.probes import FEW_MONITORED
from actors.heartbeat.roll_call import ANSWER_WINDOW
from smeg.documents.keys import NodeKey
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import CLIENT, EVERYBODY, PEERS, SLOW, Bench, OneCore, members, received, refresh
from tests.helpers.variations import long_cases

FAST = DetectionConfig()
KNOWN = members(40, 4)


def upstream(client: NodeKey, depth: int) -> list[NodeKey]:
    """The peers of a client, then the peers that replace them when they are dead, and so on."""
    found: list[NodeKey] = []
    for _ in range(depth):
        found += KNOWN.rings.upstream(client, frozenset(found))
    return found


@pytest.mark.slow
def test_a_client_whose_peers_and_their_successors_die_stays_alive_and_learns_of_the_deaths(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # With only 8 pings, as in a mesh of a thousand, random members are rarely the ones that the client looks for.
    monkeypatch.setattr(isolation, "EAGER_PINGS", 8)
    bench = Bench(KNOWN, FAST, loss=0.05)
    bench.run(11.0)
    dead = upstream(KNOWN.rings.clients[0], 3)
    bench.kill(*dead)
    assert bench.run(12.0, lambda: bench.agree(*dead))
    assert bench.false_deaths() == set()


@pytest.mark.slow_variations
@pytest.mark.parametrize(("peers", "interval"), [(1, 1.0), (2, 5.0), *long_cases((4, 5.0))])
def test_clients_that_lose_all_peers_do_not_take_each_other_for_dead(peers: int, interval: float) -> None:
    """Hosts behind one router still talk to each other when it loses its connection to the outside."""
    known = members(peers, 4)
    bench = Bench(known, DetectionConfig(interval), seed=1)
    bench.run(7.3 * interval)
    bench.kill(*known.rings.peers)
    bench.run(60.0)
    assert bench.agree(*known.rings.peers)
    assert bench.false_deaths() == set()


def test_a_client_does_not_count_the_epochs_in_which_it_heard_nobody_against_other_clients() -> None:
    """After a restart of all, the first peer that answers has not heard most clients yet."""
    known = members(6, 3)
    peers, (own, *others) = known.rings.peers, known.rings.clients
    client = OneCore(own, known, SLOW)
    client.receive(refresh(1, {1: known}, known), peers[0])
    client.pass_time(12 * SLOW.interval)
    last_alone = client.epochs[-1]
    assert last_alone > 3
    for epoch in range(last_alone + 1, last_alone + 4):
        assert client.pruned.isdisjoint(others)
        client.receive(refresh(epoch, {epoch: peers}, known), peers[0])
        client.pass_time(SLOW.interval)
    assert client.pruned == set(others)


def lost(client: OneCore) -> OneCore:
    """Let the client hear its two peers for a while, and then nobody."""
    own = client.core._recipients.observers
    for _ in range(20):
        for peer in own:
            client.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), peer)
        client.pass_time(0.5)
    client.pass_time(1.9 + HEARTBEAT_INTERVAL / 2)
    client.emitted.clear()
    return client


def heartbeat_receivers(client: OneCore) -> set[NodeKey]:
    return {to for to, _ in client.sent(PayloadKind.BEAT)}


def test_a_client_sends_heartbeats_to_a_few_contacts_while_its_own_peers_are_silent() -> None:
    client = lost(OneCore(CLIENT, detection=FAST))
    own = set(EVERYBODY.rings.upstream(CLIENT))
    others = [key for key in PEERS if key not in own]
    for key in others:
        client.receive(pack(PayloadKind.PONG, []), key)
    client.pass_time(1.1 * HEARTBEAT_INTERVAL)
    client.emitted.clear()
    client.pass_time(1.1 * HEARTBEAT_INTERVAL)
    assert len(others) >= 4
    assert heartbeat_receivers(client) == {*own, *others[:4]}
    for _ in range(2):
        for key in own:
            client.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), key)
        client.pass_time(1.1 * HEARTBEAT_INTERVAL)
    client.emitted.clear()
    for key in own:
        client.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), key)
    client.pass_time(1.1 * HEARTBEAT_INTERVAL)
    assert heartbeat_receivers(client) == own


def test_a_client_that_starts_looks_around_before_its_own_peers_have_had_their_time() -> None:
    """Its peers may have been dead for long, or be behind a partition. The client hears other members, but they do not
    hear from it."""
    client = OneCore(CLIENT, detection=FAST)
    other = next(key for key in PEERS if key not in EVERYBODY.rings.upstream(CLIENT))
    for _ in range(6):
        client.receive(refresh(1, {1: PEERS}), other)
        client.pass_time(0.6)
    assert client.sent(PayloadKind.PING) == []
    client.pass_time(2.0)
    assert client.sent(PayloadKind.PING)


def test_a_client_that_hears_nobody_challenges_the_leader_before_it_prunes_it() -> None:
    client = OneCore(CLIENT, detection=FAST)
    client.receive(refresh(1, {1: EVERYBODY}))
    client.pass_time(3.2 * FAST.interval)
    assert client.epochs[-1] == 2, "it starts an epoch, which a live leader answers"
    assert client.leader == PEERS[0]
    client.pass_time(2 * ANSWER_WINDOW)
    assert client.leader != PEERS[0]


def test_a_client_whose_peers_have_dropped_it_learns_from_others_that_the_leader_lives() -> None:
    """By the clocks of its own peers the client's certificate has expired, so they tell it nothing any more."""
    leader, *others = PEERS
    client = OneCore(CLIENT, detection=FAST)
    client.receive(refresh(1, {1: EVERYBODY}))
    helpers = [key for key in others if key not in EVERYBODY.rings.upstream(CLIENT)]
    for _ in range(8 * round(FAST.interval)):
        client.pass_time(1.0)
        asked = {to for to, _ in client.sent(PayloadKind.PING)}
        for key in asked.intersection(helpers):
            client.receive(pack(PayloadKind.PONG, []), key)
        newest = client.core._roll_call.epoch
        for key in {to for to, _ in client.sent(PayloadKind.REFRESH)}.intersection(helpers):
            client.receive(refresh(newest, {newest: EVERYBODY}), key)
        client.emitted.clear()
    assert leader not in client.pruned
    assert client.leader == leader


def test_a_client_among_the_contacts_gets_all_answers_once() -> None:
    """The client's own peers are behind a partition. The few answers that reach it by chance would let it think most
    members dead."""
    client = KNOWN.rings.clients[0]
    peer = next(key for key in KNOWN.rings.peers[1:] if key not in KNOWN.rings.upstream(client))
    others = [key for key in KNOWN if key not in (peer, client)]
    node = OneCore(peer, KNOWN, detection=FAST)
    for _ in range(20):
        for key in others:
            node.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), key)
        node.pass_time(0.5)
    node.pass_time(2.5)
    node.receive(pack(PayloadKind.PING, []), client)
    node.receive(refresh(2, {2: others}, KNOWN), others[0])
    node.pass_time(2 * refreshing.BATCH_TIME)
    node.emitted.clear()
    node.pass_time(2.0)
    told = [payload for to, payload in node.sent(PayloadKind.REFRESH) if to == client]
    assert len(told) == 1


def test_a_restarted_peer_learns_of_deaths_from_a_client_that_it_does_not_watch() -> None:
    """The peer has restarted, and only the client is left."""
    upstream = EVERYBODY.rings.upstream(CLIENT)
    peer = next(key for key in PEERS if key not in upstream)
    claims = pack(
        PayloadKind.STATE_UPDATES, [StateUpdate(key, 0, 0, MemberState.DEAD).raw for key in PEERS if key != peer]
    )
    nodes = {peer: OneCore(peer, detection=FAST), CLIENT: OneCore(CLIENT, detection=FAST)}
    nodes[CLIENT].receive(claims, peer)
    nodes[CLIENT].pass_time(3.0)
    # Drop the messages in which the client reported these deaths when they were new.
    nodes[CLIENT].emitted.clear()
    for _ in range(60):
        for key, node in nodes.items():
            other = peer if key == CLIENT else CLIENT
            payloads = [payload for to, payload in node.sent() if to == other]
            node.emitted.clear()
            for payload in payloads:
                nodes[other].receive(payload, key)
            node.pass_time(0.1)
    assert nodes[peer].pruned == {key for key in PEERS if key != peer}
    assert nodes[peer].leader == peer


def test_a_lost_client_learns_the_epoch_although_it_knows_all_deaths() -> None:
    """Its own peers ignore it, because its certificate has expired by their clocks. If it missed three epochs, all
    other members would prune it."""
    peer = next(key for key in PEERS if key not in EVERYBODY.rings.upstream(CLIENT))
    node = OneCore(peer, detection=FAST)
    node.receive(refresh(7, {7: PEERS}), next(key for key in PEERS if key != peer))
    node.emitted.clear()
    node.receive(HeartbeatMessage(1, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), CLIENT)
    assert [(to, HeartbeatMessage.unpack(payload).epoch) for to, payload in node.sent(PayloadKind.BEAT)] == [
        (CLIENT, 7)
    ]


def test_a_lost_client_is_sent_the_deaths_at_a_limited_rate() -> None:
    rings = EVERYBODY.rings
    peer, gone, *_ = (key for key in PEERS if key not in rings.upstream(CLIENT))
    claim = StateUpdate(gone, 0, 0, MemberState.DEAD).raw
    node = OneCore(peer, detection=FAST)
    node.receive(pack(PayloadKind.STATE_UPDATES, [claim]), next(key for key in PEERS if key not in (peer, gone)))
    node.pass_time(0.3)
    node.emitted.clear()
    beat = HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value)
    for _ in range(3):
        node.receive(beat, CLIENT)
    assert [to for to, _ in node.sent(PayloadKind.STATE_UPDATES)] == [CLIENT]
    node.pass_time(0.7)
    node.receive(beat, CLIENT)
    assert [to for to, _ in node.sent(PayloadKind.STATE_UPDATES)].count(CLIENT) == 2
    node.emitted.clear()
    node.pass_time(0.7)
    node.receive(HeartbeatMessage(0, bytes(8), node.core._states.digest, 0.0).pack(PayloadKind.BEAT.value), CLIENT)
    assert node.sent(PayloadKind.STATE_UPDATES) == [], "it knows"


@pytest.mark.slow
def test_a_client_does_not_give_up_a_leader_that_only_it_still_hears() -> None:
    """The two peers of the client are on the other side of a partition."""
    known = members(3, 8)
    leader, *_ = known.rings.peers
    clients = [client for client in known.rings.clients if leader not in known.rings.upstream(client)]
    assert clients
    for seed, client in enumerate(clients):
        bench = Bench(known, FAST, seed=seed)
        bench.run(60.0)
        bench.partition([leader, client])
        bench.run(30.0)
        assert leader not in bench.silent(client)


def test_a_lost_client_does_not_ping_a_peer_again_that_is_its_contact() -> None:
    client = lost(OneCore(CLIENT, detection=FAST))
    contact, *unknown = (key for key in PEERS if key not in EVERYBODY.rings.upstream(CLIENT))
    client.receive(pack(PayloadKind.PONG, []), contact)
    client.pass_time(3.0)
    assert {to for to, _ in client.sent(PayloadKind.PING)} - set(EVERYBODY.rings.upstream(CLIENT)) == set(unknown)


@pytest.mark.slow_variations
@pytest.mark.parametrize("living", range(10))
def test_one_contact_that_still_answers_keeps_a_lost_client_from_pruning_the_leader(living: int) -> None:
    """The other contacts have answered a ping once, and ignore the client now."""
    own = KNOWN.rings.clients[0]
    leader, *peers = KNOWN.rings.peers
    contacts = [key for key in peers if key not in KNOWN.rings.upstream(own)][:10]
    client = lost(OneCore(own, KNOWN, FAST))
    for key in contacts:
        client.receive(pack(PayloadKind.PONG, []), key)
    for _ in range(200):
        if not client.epochs:
            client.pass_time(0.1)
    (challenge,) = client.epochs
    client.pass_time(0.8 * ANSWER_WINDOW)
    if (contacts[living], refresh(challenge, {}, KNOWN)) in client.sent(PayloadKind.REFRESH):
        client.receive(refresh(challenge, {challenge: KNOWN}, KNOWN), contacts[living])
    client.pass_time(ANSWER_WINDOW)
    assert leader not in client.pruned


def test_a_client_that_has_lost_both_of_its_crowded_peers_gets_time_to_notice_that() -> None:
    """Crowded peers send rare heartbeats, so their clients wait up to 9 s for the next one."""
    known = members(4, FEW_MONITORED + 1)
    client = known.rings.clients[0]
    dead = known.rings.upstream(client, frozenset())
    own, other = (key for key in known.rings.peers if key not in dead)
    node = OneCore(own, known, DetectionConfig(interval=1000.0))
    beat = HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value)

    def is_pinged_within(seconds: int) -> bool:
        for _ in range(seconds):
            node.deliver(*(received(key, beat) for key in known if key not in (own, client, *dead)))
            node.pass_time(1.0)
        return (client, pack(PayloadKind.PING, [])) in node.sent()

    assert not is_pinged_within(15)
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(key, 0, 0, MemberState.DEAD).raw for key in dead]), other)
    assert not is_pinged_within(6)
    assert is_pinged_within(3)
