"""A node judges silence only up to what it has really sent and read, and limits the work that failures cause."""

from collections import Counter

import pytest

from actors.heartbeat.anti_entropy import EMPTY_ROOT
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.heartbeat.roll_call import SILENT_EPOCHS, read
from actors.heartbeat.work_budget import BURST, Cost
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model import timeouts
from smeg.model.timeouts import MAX_LAG, MAX_SINGLE_DELAY, NEWCOMER_GRACE
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.heartbeat.liveness_bench import (
    EVERYBODY,
    FIRST,
    HB,
    LAST,
    MESH,
    SECOND,
    THIRD,
    OneCore,
    all_but,
    changed,
    members,
    received,
    refresh,
    refresh_of,
    run_epochs,
)

PING, PONG = pack(PayloadKind.PING, []), pack(PayloadKind.PONG, [])


def beat(epoch: int = 0, lag: float = 0.0, root: bytes = EMPTY_ROOT) -> bytes:
    return HeartbeatMessage(epoch, root, 0, lag).pack(PayloadKind.BEAT.value)


class Peer(OneCore):
    """The only peer of a mesh. Its clients answer no epoch."""

    def __init__(self, clients: int) -> None:
        self.known = members(1, clients)
        self.clients = self.known.rings.clients
        super().__init__(self.known.rings.peers[0], self.known, DetectionConfig())
        self.ever_pruned: set[NodeKey] = set()
        self._answered = 0

    def _take(self, out) -> None:
        super()._take(out)
        if self.liveness is not None and self.liveness.pruned:
            self.ever_pruned |= self.liveness.pruned

    def hear(self, senders, payload: bytes = beat()) -> None:
        self.deliver(m.HeartbeatsReceived(MESH.id, payload, tuple(senders)))

    def run(self, seconds: float, beating=None, answering=None, delay: float = 0.0) -> None:
        """`beating` send heartbeats, and `answering` answer pings. The Gossip actor takes `delay` for everything,
        so the last client misses the heartbeats of this peer and pings it."""
        beating = self.clients if beating is None else beating
        answering = set(beating if answering is None else answering)
        self.is_gossip_late = bool(delay)
        for _ in range(round(seconds / (delay or 0.5))):
            before = self._answered
            if delay:
                self.receive(PING, self.clients[-1])
            self.pass_time(delay or 0.5)
            pings = [each for each in self.emitted[before:] if isinstance(each, m.Spread) and each.payload == PING]
            self._answered = len(self.emitted)
            self.deliver(*(received(key, PONG) for each in pings for key in each.to if key in answering))
            self.hear(beating)
            if self.catch_up is not None:
                self.answer_catch_up()

    def answered(self, payload: bytes) -> set[NodeKey]:
        """The members that have answered the newest epoch according to a message of the refresh."""
        epoch, tag, answers = read(unpack(payload)[1])
        reader = refresh_of(self.known.ranks, epoch=epoch)
        return {key for _, bits in reader.merge(tag, answers) for key in reader.keys(bits)}


@pytest.mark.slow_variations
@pytest.mark.parametrize("clients", [3, 60])
def test_nobody_is_pinged_or_pruned_while_the_gossip_actor_has_not_caught_up(clients: int) -> None:
    peer = Peer(clients)
    peer.run(2.0)
    peer.is_gossip_late = True
    peer.pass_time(60.0)
    assert peer.sent(PayloadKind.PING) == []
    assert len(peer.epochs) > 6, "a late leader still starts epochs"
    peer.hear(peer.clients)
    peer.answer_catch_up()
    peer.run(30.0)
    assert peer.ever_pruned == set()


@pytest.mark.parametrize("clients", [3, 60])
def test_members_whose_heartbeats_were_dropped_stay_alive_by_answering_pings(clients: int) -> None:
    peer = Peer(clients)
    peer.run(2.0)
    peer.run(60.0, beating=(), answering=peer.clients, delay=4.0)
    assert peer.ever_pruned == set()


def test_a_message_on_any_channel_is_a_sign_of_life() -> None:
    peer = Peer(1)
    peer.run(2.0)
    peer.is_gossip_late = True
    for _ in range(40):
        peer.pass_time(0.2)
        if peer.catch_up is not None:
            peer.answer_catch_up({peer.clients[0]: peer.now})
    assert peer.ever_pruned == set()


@pytest.mark.parametrize("delay", [1.0, 4.0])
@pytest.mark.parametrize("clients", [3, 60])
def test_a_node_that_is_always_late_finds_a_death(clients: int, delay: float) -> None:
    peer = Peer(clients)
    peer.run(20.0, delay=delay)
    dead, *living = peer.clients
    peer.run(4.0 + 5 * delay, beating=living, delay=delay)
    assert peer.ever_pruned == {dead}


@pytest.mark.parametrize("payload", [beat(), PONG, PING])
def test_the_old_messages_of_a_dead_client_are_no_signs_of_life(payload: bytes) -> None:
    peer = Peer(3)
    peer.run(20.0, delay=1.0)
    (dead, *living), died_at = peer.clients, peer.now
    for step in range(8):
        arrived_at = died_at + 0.004 * (step % 3)
        peer.deliver(m.Received(MESH.id, m.Channel.HEARTBEAT, dead, b"", payload, arrived_at=arrived_at))
        peer.receive(PING, living[0])
        peer.answer_catch_up({dead: arrived_at})
        peer.run(1.0, beating=living, delay=1.0)
    assert peer.ever_pruned == {dead}


def test_a_late_crowded_peer_finds_a_death_although_pongs_wait_behind_other_messages() -> None:
    peer = Peer(60)
    peer.run(20.0, delay=4.0)
    dead, *living = peer.clients
    peer.run(44.0, beating=living, answering=(), delay=4.0)
    assert peer.ever_pruned == {dead}


@pytest.mark.parametrize("clients", [60, 40])
def test_a_peer_leaves_the_pings_of_its_clients_to_its_heartbeats_while_it_is_behind(clients: int) -> None:
    peer = Peer(clients)
    peer.run(2.0)
    peer.receive(PING, peer.clients[0])
    peer.is_gossip_late = True
    peer.pass_time(3.0)
    peer.receive(PING, peer.clients[1])
    assert [to for to, _ in peer.sent(PayloadKind.PONG)] == [peer.clients[0]]


def test_only_the_newest_answers_have_to_reach_the_clients_of_a_crowded_peer() -> None:
    peer = Peer(60)
    peer.run(4 * HB)
    to_all = [each for each in peer.emitted if isinstance(each, m.Spread) and len(each.to) == 60]
    refreshes = [each for each in to_all if each.payload[:1] == PayloadKind.REFRESH.value]
    assert {each.is_replaceable for each in refreshes} == {True}
    assert len(read(unpack(refreshes[-1].payload)[1])[2]) == SILENT_EPOCHS


@pytest.mark.parametrize("is_heard_once", [False, True])
@pytest.mark.parametrize(("lag", "is_pruned"), [(0.0, True), (9.0, False)])
def test_a_newcomer_gets_the_lag_of_the_other_members(lag: float, is_pruned: bool, is_heard_once: bool) -> None:
    peer, more = Peer(3), members(1, 4)
    newcomers = set(more) - set(peer.known)
    peer.run(NEWCOMER_GRACE)
    peer.hear(peer.clients, beat(lag=lag))
    peer.deliver(changed(more))
    peer.run(NEWCOMER_GRACE - 1.0)
    peer.hear(newcomers if is_heard_once else ())
    peer.run(8.0)
    assert peer.ever_pruned == (newcomers if is_pruned else set())
    peer.run(9.0)
    assert peer.pruned == newcomers


def test_a_client_pings_its_silent_peer_ever_more_seldom() -> None:
    known = members(1, 3)
    client = OneCore(known.rings.clients[0], known, DetectionConfig(interval=1000.0))
    client.pass_time(5.0)
    client.receive(beat(), known.rings.peers[0])
    counts = []
    for seconds in (3.0, 12.0, 30.0):
        client.emitted.clear()
        client.pass_time(seconds)
        counts.append(len(client.sent(PayloadKind.PING)))
    assert counts == [6, 6, 6]


def test_a_peer_answers_epochs_for_its_clients_until_they_are_silent() -> None:
    peer = Peer(3)
    peer.run(2 * HB - 1.0)
    assert peer.answered(peer.sent(PayloadKind.REFRESH)[-1][1]).issuperset(peer.clients)
    # No control ping is answered either, so only the refresh can prune them.
    peer.run(4 * HB + 3.0, beating=())
    assert peer.pruned == set(peer.clients)


@pytest.mark.parametrize(("lag", "pruned"), [(0.0, True), (4.0, False)])
def test_a_member_that_says_that_it_is_late_may_miss_epochs(lag: float, pruned: bool) -> None:
    observer = OneCore(EVERYBODY.rings.observers(LAST)[0], detection=DetectionConfig())
    for step in range(30):
        epoch = 10 + step // 5
        observer.receive(refresh(epoch, {epoch: all_but(LAST)}), next(iter(all_but(LAST))))
        observer.deliver(*(received(key, beat(1, lag if key == LAST else 0.0)) for key in EVERYBODY))
        observer.pass_time(1.0)
    assert (LAST in observer.pruned) == pruned


def test_a_late_node_waits_for_answers_to_epochs_that_have_left_late() -> None:
    node = OneCore(SECOND)
    run_epochs(node, [1])
    node.is_gossip_late = True
    run_epochs(node, [2, 3, 4], THIRD, LAST)
    node.is_gossip_late = False
    node.answer_catch_up()
    node.pass_time(1.0)
    assert node.pruned == set()
    node.receive(refresh(4, {4: [THIRD]}), THIRD)
    run_epochs(node, range(5, 12), LAST)
    assert node.pruned == {LAST}


@pytest.mark.parametrize(
    ("stalls", "pruned_after"),
    [([0.0], 12), ([2.0], 22), ([8.0], 46), ([2.0] * 20 + [8.0], 46), ([8.0] * 20 + [0.0], 22), ([1e6], 134)],
    ids=["punctual", "a little late", "late", "ever later", "punctual again", "absurdly late"],
)
def test_a_client_waits_for_the_answers_of_others_by_how_late_its_peer_is(stalls, pruned_after) -> None:
    known = members(1, 3)
    (peer,), (own, other, silent) = known.rings.peers, known.rings.clients
    client = OneCore(own, known, DetectionConfig())
    answers = refresh_of(known.ranks)
    for second in range(200):
        if second % HB == 0:
            answers.enter(answers.epoch + 1, second, (peer, other))
            client.receive(answers.history(), peer)
        client.receive(beat(answers.epoch, stalls[min(second, len(stalls) - 1)]), peer)
        client.pass_time(1.0)
        if client.pruned:
            break
    assert (client.pruned, second + 1) == ({silent}, pruned_after)


@pytest.mark.parametrize(("delays", "lag"), [([20.0], MAX_SINGLE_DELAY), ([5.0, 6.0], 15.0), ([20.0] * 2, MAX_LAG)])
def test_only_repeated_delays_are_reported_as_a_long_lag(delays, lag) -> None:
    peer = Peer(3)
    for delay in delays:
        peer.run(delay, delay=delay)
    peer.run(2.0)
    assert HeartbeatMessage.unpack(peer.sent(PayloadKind.BEAT)[-1][1]).lag == pytest.approx(lag, abs=0.5)


def test_heartbeats_leave_although_the_inbox_is_never_empty() -> None:
    peer = Peer(3)
    out = [each for step in range(50) for each in peer.core.handle(received(FIRST, PONG), peer.now + step / 10)]
    assert sum(isinstance(each, m.Spread) and each.payload[:1] == PayloadKind.BEAT.value for each in out) >= 4


def test_clients_that_keep_arriving_after_a_start_give_the_others_time() -> None:
    peer = Peer(60)
    for arrived in range(2, 60, 2):
        peer.run(1.0, beating=peer.clients[:arrived])
    assert peer.ever_pruned == set()
    peer.run(NEWCOMER_GRACE, beating=peer.clients[:-1])
    assert peer.ever_pruned == {peer.clients[-1]}


def test_a_late_pong_does_not_end_the_grace_of_a_member_whose_lag_is_not_known_yet() -> None:
    peer = Peer(60)
    returned, *others = peer.clients
    peer.run(2 * NEWCOMER_GRACE)
    peer.run(8.0, beating=others)
    assert peer.pruned == {returned}
    refutation = StateUpdate(returned, 1, peer.epochs[-1], MemberState.ALIVE)
    peer.receive(pack(PayloadKind.STATE_UPDATES, [refutation.raw]), returned)
    assert peer.pruned == set()
    peer.receive(PONG, returned)
    peer.run(5.0, beating=others)
    assert peer.pruned == set()


def test_a_crowded_peer_tells_a_new_client_of_earlier_deaths_at_once() -> None:
    peer = Peer(60)
    new, dead, *others = peer.clients
    peer.run(1.0, beating=others)
    peer.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(dead, 0, 1, MemberState.DEAD).raw]), others[0])
    peer.pass_time(0.5)
    peer.emitted.clear()
    peer.hear([new, *others])
    assert [to for to, _ in peer.sent(PayloadKind.STATE_UPDATES)] == [new]


def test_repairs_for_all_clients_together_stay_within_the_budget() -> None:
    peer = Peer(60)
    peer.run(1.0)
    for _ in range(3):
        peer.pass_time(1.0)
        peer.emitted.clear()
        peer.hear(peer.clients, beat(root=b"differs!"))
        if repairs := sum(isinstance(each, m.DigestDiffers) for each in peer.emitted):
            break
    assert 0 < repairs <= BURST / 2 / Cost.REPAIR < len(peer.clients)


@pytest.mark.slow
def test_deaths_reach_the_clients_of_a_crowded_peer_in_few_floods() -> None:
    peer = Peer(250)
    peer.run(1.0)
    for key in peer.clients[:12]:
        peer.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(key, 0, 1, MemberState.DEAD).raw]), FIRST)
        peer.pass_time(0.05)
    peer.pass_time(0.3)
    floods = [unpack(payload)[1] for to, payload in peer.sent(PayloadKind.STATE_UPDATES) if to == peer.clients[-1]]
    assert sum(map(len, floods)) == 12
    assert len(floods) <= 7


def test_a_peer_with_many_clients_announces_its_lag_before_it_leaves_out_heartbeats(monkeypatch) -> None:
    monkeypatch.setattr(timeouts, "CLIENTS_PER_TURN", 30)
    peer = Peer(60)
    peer.run(7.0)
    beats = peer.sent(PayloadKind.BEAT)
    assert {to for to, _ in beats[:60]} == set(peer.clients)
    assert {HeartbeatMessage.unpack(payload).lag for _, payload in beats} == {6.0}
    assert set(Counter(to for to, _ in beats).values()) == {3}


def test_overload_is_reported_while_it_lasts_and_not_for_one_pause() -> None:
    peer = Peer(3)

    def reports() -> list[bool]:
        return [each.is_overloaded for each in peer.emitted if isinstance(each, m.OverloadChanged)]

    peer.run(2.0)
    peer.now += 600.0
    peer.run(25.0)
    assert reports() == [False]
    peer.run(15.0, delay=1.5)
    assert reports() == [False, True]
    peer.run(20.0)
    assert reports() == [False, True, False]


@pytest.mark.parametrize("is_paused", [False, True])
def test_one_long_wait_for_the_gossip_actor_is_an_overload_unless_the_machine_was_paused(is_paused: bool) -> None:
    peer = Peer(3)
    peer.run(2.0)
    peer.is_gossip_late = True
    peer.receive(PING, peer.clients[0])
    if is_paused:
        peer.now += 30.0
    peer.pass_time(1.0 if is_paused else 30.0)
    assert [each for each in peer.emitted if isinstance(each, m.OverloadChanged)][-1].is_overloaded != is_paused


@pytest.mark.parametrize(
    ("lag", "expected"), [(0.9, [0]), (2.5, [0, 2, 0]), (4.0, [0]), (5.0, [0, 5, 0]), (6.0, [0]), (8.0, [0, 8, 0])]
)
def test_a_client_reports_how_late_its_peer_is_but_not_that_its_heartbeats_are_rare(lag, expected) -> None:
    known = members(1, 3)
    client = OneCore(known.rings.clients[0], known, DetectionConfig())
    for each in (0.0, lag, lag, 0.0):
        client.receive(beat(lag=each), known.rings.peers[0])
    assert [each.seconds for each in client.emitted if isinstance(each, m.PeerLagChanged)] == expected


def test_a_late_client_is_no_late_peer() -> None:
    peer = Peer(3)
    peer.hear(peer.clients, beat(lag=5.0))
    assert [each.seconds for each in peer.emitted if isinstance(each, m.PeerLagChanged)] == [0]
