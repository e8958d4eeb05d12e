"""In a quiet mesh a peer sends heartbeats to only two of its observers. Its death is found as fast as if all got
them."""

from collections import Counter

import pytest

from actors.heartbeat.heartbeat_schedule import TO_ALL_EVERY, TO_ALL_FOR
from actors.heartbeat.monitored_member import FIRST_PING_AHEAD, PRIMARY_OBSERVERS, STAGGER, MonitoredMember
from smeg.model.membership.members import Members
from smeg.model.timeouts import MISSED_AFTER
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import Bench, members
from tests.heartbeat.observing import KNOWN as THIRTY_PEERS
from tests.heartbeat.observing import OWN, STEP, UNWATCHED, Observer
from tests.helpers.variations import long_cases

TIMEOUT = 3.0
KNOWN = members(16)


def beats_of_each(bench: Bench, seconds: float) -> float:
    before = bench.sent[PayloadKind.BEAT.value]
    bench.run(seconds)
    return (bench.sent[PayloadKind.BEAT.value] - before) / len(bench.living) / (seconds / HEARTBEAT_INTERVAL)


def quiet(seed: int = 1, loss: float = 0.0, known: Members = KNOWN) -> Bench:
    bench = Bench(known, seed=seed, loss=loss)
    bench.run(12.0)
    return bench


@pytest.mark.slow
def test_in_a_quiet_mesh_only_the_primary_observers_get_heartbeats() -> None:
    bench = quiet()
    assert beats_of_each(bench, 10.0) == pytest.approx(PRIMARY_OBSERVERS, abs=0.1)


@pytest.mark.slow
def test_all_observers_get_a_heartbeat_before_idle_connections_are_closed() -> None:
    known = members(6)
    bench = quiet(known=known)
    heard = Counter[object]()
    take = bench._take

    def count(key, out):
        messages = list(out)
        for message in messages:
            if getattr(message, "payload", b"")[:1] == PayloadKind.BEAT.value:
                heard.update((key, to) for to in message.to)
        take(key, messages)

    bench._take = count
    bench.run(TO_ALL_EVERY + 2 * TO_ALL_FOR)
    observers = {(key, observer) for key in known for observer in known.rings.observers(key)}
    assert observers <= heard.keys()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *long_cases(1)])
def test_a_crash_is_known_to_all_within_the_timeout(seed: int) -> None:
    """This holds even if the peer dies right after a heartbeat to the first primary observer, when the second one has
    not got its own yet."""
    bench = quiet(seed)
    victim = bench.random.choice(bench.living)
    first = KNOWN.rings.observers(victim)[0]
    heard = bench.cores[first]._probes.monitored[victim].last_seen
    assert bench.run(2.0, lambda: bench.cores[first]._probes.monitored[victim].last_seen > heard)
    bench.kill(victim)
    assert bench.run(TIMEOUT, lambda: bench.agree(victim))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *long_cases(1)])
def test_a_peer_that_dies_with_its_primary_observers_is_found_too(seed: int) -> None:
    bench = quiet(seed)
    victim = bench.random.choice(bench.living)
    dead = [victim, *KNOWN.rings.observers(victim)[:PRIMARY_OBSERVERS]]
    bench.kill(*dead)
    assert bench.run(2 * TIMEOUT + 1.5, lambda: bench.agree(*dead))
    assert not bench.false_deaths()


@pytest.mark.slow
def test_a_bad_link_to_a_primary_observer_prunes_nobody_and_costs_little() -> None:
    bench = quiet()
    subject = bench.living[5]
    bench.sever(subject, KNOWN.rings.observers(subject)[0])
    bench.run(10.0)
    before = sum(bench.sent.values())
    bench.run(10.0)
    assert not bench.thought_dead
    assert (sum(bench.sent.values()) - before) / 10.0 < 1.5 * len(KNOWN) * 6


@pytest.mark.slow
def test_a_primary_observer_whose_ping_is_answered_alerts_nobody() -> None:
    bench = quiet()
    subject = bench.living[5]
    bench.lost[subject, KNOWN.rings.observers(subject)[0]] = (PayloadKind.BEAT,)
    asked, told = bench.sent.get(PayloadKind.PING.value, 0), bench.sent.get(PayloadKind.MISSED.value, 0)
    bench.run(10.0)
    assert 5 <= bench.sent[PayloadKind.PING.value] - asked <= 10
    assert bench.sent.get(PayloadKind.MISSED.value, 0) == told


@pytest.mark.parametrize("is_primary", [True, False])
def test_an_observer_remembers_a_message_from_before_the_member_was_missed(is_primary: bool) -> None:
    """The Gossip actor reports each arrival only once, with the next barrier, and any ping causes a barrier."""
    rings = THIRTY_PEERS.rings
    subject = next(
        key for key in rings.subjects(OWN) if (OWN in rings.observers(key)[:PRIMARY_OBSERVERS]) == is_primary
    )
    other_observer = next(key for key in rings.observers(subject) if key != OWN)
    observer = Observer()
    observer.run(HEARTBEAT_INTERVAL, subject)

    heard_at = observer.now
    observer.is_gossip_late = True
    observer.receive(pack(PayloadKind.PING, []), UNWATCHED)
    observer.is_gossip_late = False
    observer.answer_catch_up({subject: heard_at})

    silence_ms = round(1000 * MISSED_AFTER * TIMEOUT)
    observer.receive(pack(PayloadKind.MISSED, [subject, silence_ms.to_bytes(4, "big")]), other_observer)
    observer.run(2 * TIMEOUT, subject)

    suspected_at = min(at for at, key in observer.suspected if key == subject)
    assert TIMEOUT - STAGGER <= suspected_at - heard_at <= TIMEOUT + STEP


# A single watched member.


def test_a_member_is_pinged_before_half_of_its_timeout_is_over() -> None:
    member = MonitoredMember(0.0, TIMEOUT)
    assert member.ping_at == MISSED_AFTER * TIMEOUT - FIRST_PING_AHEAD
    member.reset(2.0)
    assert member.ping_at == 2.0 + MISSED_AFTER * TIMEOUT - FIRST_PING_AHEAD


def test_an_observer_that_is_not_primary_counts_silence_only_after_an_alert() -> None:
    member = MonitoredMember(0.0, TIMEOUT, is_primary=False)
    assert member.silence(100.0) == 0.0
    member.expect_answer(2.9, 100.0)
    assert member.silence(100.0) == MISSED_AFTER * TIMEOUT, "it has the other half to answer"
    member.reset(101.0)
    member.expect_answer(2.9, 101.5)
    assert member.silence(102.0) == 1.0 + STAGGER, "it was heard here since"
    assert member.ping_at == 101.0 + MISSED_AFTER * TIMEOUT - FIRST_PING_AHEAD, (
        "and may be heard again before it is asked"
    )


def test_a_newcomer_keeps_the_time_until_its_first_beat() -> None:
    member = MonitoredMember(10.0, TIMEOUT, is_primary=False)
    member.expect_answer(60.0, 1.0)
    assert member.silence(9.0) == 0.0
    member.set_primary(True, 2.0)
    assert member.silence(9.0) < 0.0
