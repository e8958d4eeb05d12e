"""The failure detector: when an observer suspects a member, and how many observers it takes to declare it dead."""

from functools import partial
from itertools import pairwise

import pytest

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.failure_detector import RESEND_EVERY, SUSPICION_LIFETIME
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.timeouts import NEWCOMER_GRACE
from smeg.util.replacing import replace
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import CLIENT, EVERYBODY, FAST, HB, MESH, SLOW, Bench, OneCore, changed, members
from tests.heartbeat.observing import KNOWN, OTHERS, OWN, STEP, SUBJECT, TIMEOUT, UNWATCHED, Observer
from tests.helpers.variations import long_cases

# Timeouts.


@pytest.mark.parametrize(("lag", "timeout"), [(0.0, TIMEOUT), (1.9, TIMEOUT), (3.0, 4.5), (20.0, 12.0)])
def test_the_timeout_grows_with_the_lag_that_a_member_reports(lag: float, timeout: float) -> None:
    observer = Observer()
    observer.run(1.0, lag=lag)
    silent_since = observer.now
    observer.run(timeout + 1.0, SUBJECT)
    assert observer.suspected[0] == (pytest.approx(silent_since + timeout, abs=STEP), SUBJECT)


def test_heartbeats_report_a_single_delay_and_a_multiple_of_repeated_delays_for_a_minute() -> None:
    observer = Observer()

    def reported_after(seconds: float) -> float:
        observer.run(seconds)
        observer.emitted.clear()
        observer.pass_time(HEARTBEAT_INTERVAL)
        return HeartbeatMessage.unpack(observer.sent(PayloadKind.BEAT)[-1][1]).lag

    for delay, lag in ((2.5, 2.5), (0.5, 2.5), (2.0, 6.0)):
        observer.now = observer.core.next_deadline() + delay
        assert reported_after(1.0) == pytest.approx(lag)
    assert reported_after(45.0) == pytest.approx(6.0)
    assert reported_after(15.0) == 0.0


def test_a_node_that_has_stalled_gives_a_silent_member_the_usual_time_to_answer_pings() -> None:
    observer = Observer()
    observer.run(HEARTBEAT_INTERVAL, SUBJECT)
    observer.now += 2 * TIMEOUT
    observer.run(TIMEOUT / 2 - 2 * STEP, SUBJECT)
    assert observer.suspected == []
    observer.run(TIMEOUT / 2, SUBJECT)
    assert {key for _, key in observer.suspected} == {SUBJECT}


def test_a_newcomer_has_ten_seconds_until_its_first_heartbeat() -> None:
    """A member becomes known as soon as it is admitted. Before its first heartbeat it has to fetch the member list and
    set up its interface."""
    known = members(6)
    late, never = list(known)[4:]
    bench = Bench(known, late=(late, never))
    bench.run(NEWCOMER_GRACE - 1.0)
    assert not bench.thought_dead
    bench.start(late)
    bench.run(TIMEOUT + 3.0)
    assert {subject for _, subject in bench.thought_dead} == {never}


def test_a_peer_that_becomes_a_client_has_time_to_connect_anew() -> None:
    known = members(2)
    server, laptop = known
    node = OneCore(server, known, DetectionConfig(interval=1000.0))
    beat = HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value)
    node.receive(beat, laptop)
    as_client = replace(known[laptop], record=replace(known[laptop].record, client="tcp+udp"))
    node.deliver(changed(Members.of({server: known[server], laptop: as_client})))
    node.pass_time(NEWCOMER_GRACE)
    assert not node.pruned
    node.pass_time(TIMEOUT + 1.0)
    assert node.pruned == {laptop}


def test_a_restarted_daemon_has_time_to_find_out_who_watches_it() -> None:
    observer = Observer()
    observer.die([SUBJECT])
    observer.run(2.0)
    observer.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(SUBJECT, 1, 0, MemberState.ALIVE).raw]), UNWATCHED)
    observer.run(NEWCOMER_GRACE, SUBJECT)
    assert observer.suspected == []
    observer.run(TIMEOUT + 1.0, SUBJECT)
    assert {key for _, key in observer.suspected} == {SUBJECT}


# Suspicions.


def test_a_suspicion_goes_only_to_the_other_live_observers() -> None:
    observer = Observer()
    observer.die(OTHERS[-2:])
    observer.run(TIMEOUT + STEP, SUBJECT)
    observer.pass_time(RESEND_EVERY)
    assert {to for to, _ in observer.sent(PayloadKind.SUSPECT)} == set(KNOWN.rings.observers(SUBJECT, OTHERS[-2:])) - {
        OWN
    }


def test_a_suspicion_is_sent_every_second_until_the_member_is_heard() -> None:
    observer = Observer()
    observer.run(TIMEOUT + 3.5, SUBJECT)
    observer.run(5.0)
    times = [at for at, _ in observer.suspected]
    assert [later - earlier for earlier, later in pairwise(times)] == [RESEND_EVERY] * 3


def test_suspicions_of_others_expire_and_count_only_together_with_the_own() -> None:
    observer = Observer()
    observer.suspected_by(*OTHERS)
    assert not observer.pruned, "this node has just heard it"
    observer.run(max(TIMEOUT, SUSPICION_LIFETIME) + STEP, SUBJECT)
    assert observer.suspected
    assert not observer.pruned, "the suspicions of the others have expired"
    observer.suspected_by(*OTHERS)
    assert observer.pruned == {SUBJECT}


def test_only_suspicions_of_observers_count() -> None:
    observer = Observer()
    observer.run(TIMEOUT + STEP, SUBJECT)
    observer.suspected_by(*[key for key in KNOWN if key not in {SUBJECT, OWN, *OTHERS}])
    assert not observer.pruned


# The quorum.


@pytest.mark.parametrize(
    ("suspecting", "dead", "dead_for", "is_pruned"),
    [(3, 0, 4, True), (2, 0, 4, False), (1, 2, 29, True), (1, 2, 31, False), (1, 1, 4, False), (0, 6, 4, False)],
)
def test_it_takes_two_observers_and_four_of_eight_with_those_that_died_recently(
    suspecting: int, dead: int, dead_for: float, is_pruned: bool
) -> None:
    """`suspecting`: the number besides this node. Without the quorum, a few bad links would count as a death. If dead
    observers did not count, many deaths at once would hide one another. If they counted for ever, two bad links would
    be enough in a mesh where many members have died once."""
    observer = Observer()
    observer.die(OTHERS[len(OTHERS) - dead :])
    observer.run(dead_for - 4.0)
    observer.run(4.0, SUBJECT)
    observer.suspected_by(*OTHERS[:suspecting])
    assert (SUBJECT in observer.pruned) == is_pruned


@pytest.mark.parametrize("size", [3, *long_cases(12)])
def test_a_bad_link_between_two_members_prunes_nobody(size: int) -> None:
    bench = Bench(members(size), seed=size)
    bench.run(12.0)
    bench.sever(*list(bench.known)[:2])
    bench.run(20.0)
    assert bench.thought_dead == {}


@pytest.mark.slow
def test_a_loss_of_one_message_in_five_prunes_nobody() -> None:
    bench = Bench(members(12), loss=0.2)
    bench.run(20.0)
    assert not bench.thought_dead


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", [1, 2, 3, *long_cases(*range(4, 9))])
def test_two_members_that_were_cut_off_together_do_not_confirm_each_others_suspicions(seed: int) -> None:
    bench = Bench(members(4), seed=seed)
    bench.run(12.0 + seed / 10)
    cut = list(bench.known)[:2]
    bench.cut_off(*cut)
    bench.run(3.6)
    bench.heal()
    bench.run(5.0)
    assert {subject for _, subject in bench.thought_dead} <= {*cut}


# Small meshes.


@pytest.mark.parametrize("size", [2, 3])
def test_a_small_mesh_finds_a_death_as_fast_as_a_large_one(size: int) -> None:
    for victim in members(size):
        bench = Bench(members(size))
        bench.run(12.0)
        bench.kill(victim)
        assert bench.run(TIMEOUT + 1.0, partial(bench.agree, victim))
        bench.run(20.0)
        assert bench.false_deaths() == set()


@pytest.mark.parametrize("detection", [FAST, SLOW])
@pytest.mark.parametrize(("size", "dead"), [(2, 1), (4, 3)])
def test_the_refresh_finds_a_member_that_has_too_few_observers_left(
    detection: DetectionConfig, size: int, dead: int
) -> None:
    bench = Bench(members(size), detection)
    bench.run(22.0)
    victims = list(bench.known)[:dead]
    bench.kill(*victims)
    assert bench.run(dead * 4 * HB, lambda: bench.agree(*victims))


def cut_off(known: Members) -> OneCore:
    """The core of the first peer. It hears all other members for a while, and then nobody."""
    own = known.rings.peers[0]
    node = OneCore(own, known, detection=DetectionConfig(interval=60.0))
    for _ in range(12):
        for key in known.keys() - {own}:
            node.receive(HeartbeatMessage(0, bytes(8), 0, 0.0).pack(PayloadKind.BEAT.value), key)
        node.pass_time(1.0)
    node.pass_time(TIMEOUT + 2.0)
    return node


def test_one_of_two_peers_that_hears_no_client_either_does_not_prune_the_other() -> None:
    """Its own link must be down, and no second observer could prevent the mistake."""
    known = members(2, 2)
    assert known.rings.peers[1] not in cut_off(known).pruned


def test_a_node_that_hears_nobody_suspects_nobody() -> None:
    assert not cut_off(members(6)).sent(PayloadKind.SUSPECT)


def test_a_refused_connection_counts_although_the_node_hears_nobody() -> None:
    """Two of three daemons are killed. The refusals of their hosts prove that this node's own link works."""
    known = members(3)
    node = cut_off(known)
    _, *others = known
    node.deliver(*(m.LinkRefused(MESH.id, key) for key in others))
    suspicions = {payload for _, payload in node.sent(PayloadKind.SUSPECT)}
    assert suspicions == {pack(PayloadKind.SUSPECT, [key, bytes([MemberState.DAEMON_DOWN])]) for key in others}


# Clients.


def test_a_dead_client_is_found_by_its_two_peers() -> None:
    bench = Bench(members(6, 2))
    bench.run(12.0)
    client = bench.known.rings.clients[0]
    bench.kill(client)
    assert bench.run(TIMEOUT + 1.0, lambda: bench.agree(client))
    assert bench.false_deaths() == set()


def test_a_client_suspects_nobody_and_pings_other_peers_when_its_own_are_silent() -> None:
    node = OneCore(CLIENT, detection=FAST)
    own: frozenset[NodeKey] = frozenset(EVERYBODY.rings.upstream(CLIENT))
    node.pass_time(2 * TIMEOUT + 0.5)
    assert node.sent(PayloadKind.SUSPECT) == []
    assert (node.pruned, node.down, node.timed_out_peers) == (frozenset(), frozenset(), own)
    node.emitted.clear()
    node.pass_time(HEARTBEAT_INTERVAL)
    assert {to for to, _ in node.sent(PayloadKind.PING)} - own


@pytest.mark.parametrize("is_late", [False, True])
def test_a_late_observer_counts_the_suspicions_that_it_has_read_before_its_own_verdict(is_late: bool) -> None:
    """Late observers repeat their suspicions so seldom that these would never coincide."""
    observer = Observer()
    if is_late:
        observer.now += 5.0
        observer.run(1.0)
    observer.suspected_by(*OTHERS[:3])
    observer.run(4.0, SUBJECT)
    assert (SUBJECT in observer.pruned) == is_late
