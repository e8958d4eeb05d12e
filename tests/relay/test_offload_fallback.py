"""A relay whose kernel loses offloaded packets forwards them itself, and says so only if the kernel keeps failing."""

from collections.abc import Callable
from itertools import count, pairwise

import pytest

from actors.relay.offload_fallback import EARLY_HANDSHAKE, LONGEST_FALLBACK
from actors.relay.table import OFFLOAD_PACKETS, RELAYED_SESSION_LIFETIME, RENEWAL_OFFLOAD_AFTER
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import MOVE_GRACE
from smeg.util.schedule import Schedule
from tests.relay.packets import ALICE, BOB, KEYS, RELAY, SECOND, B, answer, data, initiate
from tests.relay.port_bench import Bench

REKEY = 120.0
SILENCE = 3.0
"""Seconds after which the members replace a session that carries nothing."""


class Pair:
    """Alice and Bob, whose first session is offloaded at time 0."""

    def __init__(self) -> None:
        self.bench, self.now = Bench(), 0.0
        self._indexes = count(100)

    def handshake(self, after: float, packets: int = OFFLOAD_PACKETS) -> None:
        self.now += after
        alice, one, two = self.bench.endpoints[KEYS[ALICE]], next(self._indexes), next(self._indexes)
        assert self.bench.passed(self.now, (alice, initiate(BOB, one)), (B, answer(two, one))) == [B, alice]
        assert self.bench.passed(self.now, *[(alice, data(two))] * packets) == [B] * packets
        self.wait(RENEWAL_OFFLOAD_AFTER)

    def wait(self, seconds: float) -> None:
        self.now += seconds
        self.bench.passed(self.now)

    def fail_twice(self) -> None:
        for after in (SILENCE, REKEY, SILENCE):
            self.handshake(after)

    @property
    def is_offloaded(self) -> bool:
        return bool(self.bench.port.flows)

    @property
    def notes(self) -> list[str]:
        return [problem.code for problem in self.bench.relay.problems]


def test_the_daemon_forwards_a_pair_that_replaces_an_offloaded_session_early_until_the_next_rekeying() -> None:
    pair = Pair()
    pair.handshake(SILENCE)
    assert (pair.is_offloaded, pair.notes) == (False, [])
    pair.handshake(REKEY)
    assert pair.is_offloaded


@pytest.mark.parametrize("after", [0.5, EARLY_HANDSHAKE, REKEY], ids=["both ends begin", "later", "rekeying"])
def test_other_handshakes_leave_a_pair_in_the_kernel(after: float) -> None:
    pair = Pair()
    pair.handshake(after)
    assert pair.is_offloaded


def test_a_renewal_that_is_offloaded_before_its_first_packet_arrives_is_taken_back_too() -> None:
    pair = Pair()
    pair.handshake(REKEY, packets=0)
    pair.handshake(SILENCE)
    assert not pair.is_offloaded


def test_the_first_rekeying_after_a_restart_of_the_relay_is_not_early() -> None:
    pair = Pair()
    pair.bench.relay.close()
    pair.bench.start_daemon()
    pair.handshake(SILENCE)
    assert pair.is_offloaded


def test_a_kernel_that_keeps_failing_is_tried_ever_more_seldom_and_reported_all_the_while() -> None:
    pair, trials = Pair(), []
    pair.fail_twice()
    while len(trials) < 4 and pair.now < 4 * LONGEST_FALLBACK:
        pair.handshake(REKEY)
        assert pair.notes == ["slow-relay"]
        if pair.is_offloaded:
            trials.append(pair.now)
            pair.handshake(SILENCE)
    pauses = [later - earlier for earlier, later in pairwise([REKEY, *trials])]
    assert pauses == pytest.approx([400, 1600, LONGEST_FALLBACK, LONGEST_FALLBACK], abs=REKEY + SILENCE)


def test_the_note_and_the_backoff_end_when_the_kernel_works_again() -> None:
    pair = Pair()
    pair.fail_twice()
    for _ in range(4):
        pair.handshake(REKEY)
    assert (pair.is_offloaded, pair.notes) == (True, ["slow-relay"])
    pair.wait(EARLY_HANDSHAKE)
    assert pair.notes == []
    for after in (REKEY, SILENCE, REKEY):
        pair.handshake(after)
    assert (pair.is_offloaded, pair.notes) == (True, [])


def test_the_note_ends_by_itself_when_the_pair_falls_idle() -> None:
    pair = Pair()
    pair.fail_twice()
    schedule = Schedule(pair.now)
    pair.bench.relay.act(schedule)
    assert schedule.deadline == pytest.approx(pair.now + RELAYED_SESSION_LIFETIME, abs=1)
    pair.wait(RELAYED_SESSION_LIFETIME)
    assert pair.notes == []


def test_the_note_ends_when_the_pair_moves_to_a_direct_path() -> None:
    pair = Pair()
    pair.fail_twice()
    pair.bench.relay.end_sessions(KEYS[ALICE], KEYS[BOB], pair.now)
    pair.wait(MOVE_GRACE)
    assert pair.notes == []


def restart(pair: Pair) -> None:
    pair.wait(SILENCE)
    pair.bench.passed(pair.now, (B, initiate(RELAY, by=BOB)))
    pair.handshake(0.1)


def restart_and_be_dialled(pair: Pair) -> None:
    pair.wait(SILENCE)
    pair.bench.passed(pair.now, (B, answer(7, 8, caller=RELAY)))
    pair.handshake(0.1)


def roam(pair: Pair) -> None:
    pair.wait(SILENCE)
    pair.bench.endpoints[KEYS[ALICE]] = Endpoint("198.51.100.9", 1024 + int(pair.now))
    pair.bench.read_endpoints(pair.now)
    pair.handshake(0.1)


def change_preshared_key(pair: Pair) -> None:
    """One end gets the key later, so a rekeying fails and is repeated."""
    pair.handshake(REKEY, packets=0)
    pair.handshake(5.0)


def lose_the_link_again_and_again(pair: Pair) -> None:
    pair.handshake(SILENCE)
    pair.handshake(30.0)


def lose_the_link_at_every_other_session(pair: Pair) -> None:
    pair.handshake(SILENCE)
    pair.handshake(REKEY)


@pytest.mark.parametrize(
    "event",
    [
        restart,
        restart_and_be_dialled,
        roam,
        change_preshared_key,
        lose_the_link_again_and_again,
        lose_the_link_at_every_other_session,
    ],
)
def test_ordinary_early_handshakes_cause_neither_a_note_nor_a_backoff(event: Callable[[Pair], None]) -> None:
    pair = Pair()
    for _ in range(4):
        event(pair)
        assert pair.notes == []
        pair.handshake(REKEY)
        assert pair.is_offloaded


def test_a_handshake_that_was_never_completed_is_no_first_failure() -> None:
    pair = Pair()
    change_preshared_key(pair)
    pair.handshake(REKEY)
    pair.handshake(SILENCE)
    assert pair.notes == []


def test_a_pair_with_an_end_behind_another_relay_is_reported_only_the_third_time() -> None:
    pair = Pair()
    pair.bench.endpoints[KEYS[SECOND]], pair.bench.relayed = B, {KEYS[BOB]}
    pair.bench.start_daemon()
    pair.handshake(REKEY)
    pair.fail_twice()
    assert pair.notes == []
    for after in (REKEY, REKEY, REKEY, REKEY, SILENCE):
        pair.handshake(after)
    assert pair.notes == ["slow-relay"]
