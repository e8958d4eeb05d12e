"""Measurements by echoes: the largest packet that gets through, the round-trip time, and the loss."""

from collections.abc import Callable
from itertools import groupby
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.wireguard_device.measured_paths import (
    ECHO_INTERVAL,
    ECHO_TIMEOUT,
    ECHOES_AVERAGED,
    MAX_MEASURED,
    RELAYED_DELAY,
    REMEMBER_MTU_FOR,
    USED_FOR,
    Echo,
    MeasuredPaths,
)
from actors.wireguard_device.probing.path_mtu import (
    ANSWER_TIMEOUT,
    CHECK_INTERVAL,
    RAISE_INTERVAL,
    SMALL_PROBE,
    STEP_BYTES,
    PathMtuSearch,
)
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import MIN_MTU, Quality
from smeg.util.schedule import Schedule, act_until_settled
from tests.helpers.builders import QUICK

MTU = 1420
ONE = NodeKey(bytes(32))


class Link:
    """The path to one member. It lets packets up to a certain size through, and loses some at random."""

    def __init__(self, mtu: int, lost: float = 0.0, seed: int = 0) -> None:
        self.mtu = mtu
        self.lost = lost
        self.random = Random(seed)
        self.paths = MeasuredPaths()
        self.now = 0.0
        self.deadline: float | None = None
        self.sent = 0
        self.sizes: set[int] = set()
        self.round_trip = 0.03
        """Seconds for a round trip."""
        self.answers: list[tuple[float, Echo, float]] = []
        """The answers on their way: when each arrives, and how long it takes."""

    def run(self, seconds: float, until: Callable[[], bool] = lambda: False, used: bool = True) -> float:
        """Act as the actor does, for so many seconds or until the condition holds. Returns the
        seconds that passed."""
        started = self.now
        while self.now < started + seconds and not until():
            if used:
                self.paths.note_traffic([ONE], MTU, self.now)
            echoes, self.deadline = act_until_settled(self.paths.take_due, self.now)
            for echo in echoes:
                self.sent += 1
                self.sizes.add(echo.size)
                if echo.size <= self.mtu and self.random.random() >= self.lost:
                    self.answers.append((self.now + self.round_trip, echo, self.round_trip))
            self.now = min(started + seconds, self.now + 1.0 if used else self.deadline or started + seconds)
            while self.answers and self.answers[0][0] <= self.now:
                _, echo, took = self.answers.pop(0)
                self.paths.record_reply(echo.to, echo.number, took)
        return self.now - started

    @property
    def size(self) -> int:
        return self.paths.mtus().get(ONE, MTU)


@QUICK
@given(st.integers(MIN_MTU, 1500), st.floats(0, 0.2), st.integers(0, 2**32))
def test_packets_soon_are_as_large_as_the_link_takes_and_no_larger(mtu: int, lost: float, seed: int) -> None:
    link = Link(mtu, lost, seed)
    link.run(RAISE_INTERVAL / 2)
    assert link.size <= max(mtu, MIN_MTU)
    if not lost:
        assert link.size > min(mtu, MTU) - STEP_BYTES


@pytest.mark.slow_variations
@pytest.mark.parametrize("lost", [0.1, 0.2, 0.3, 0.5, 0.75])
def test_random_loss_does_not_lower_the_size(lost: float) -> None:
    """An echo crosses a link twice, and that of a relay four times. So a link's 30 % become 50 or 75 %."""
    for seed in range(10):
        link = Link(1500, lost, seed)
        assert link.run(600, lambda link=link: link.size < MTU) == 600, seed


@pytest.mark.parametrize("lost", [0.1, 0.2, 0.3])
def test_a_lossy_link_that_takes_less_is_noticed_soon(lost: float) -> None:
    for seed in range(20):
        link = Link(1340, lost, seed)
        assert link.run(60, lambda link=link: link.size < MTU) <= 8, seed
        assert link.size <= 1340
        assert not link.paths.small_packets_only()


def test_a_link_that_takes_less_is_noticed_soon_and_one_that_takes_more_after_a_while() -> None:
    link = Link(1500)
    link.run(60)
    assert link.size == MTU
    link.mtu = 1340
    assert link.run(60, lambda: link.size == 1340) <= CHECK_INTERVAL + 4
    link.mtu = 1500
    assert link.run(2 * RAISE_INTERVAL, lambda: link.size == MTU) <= RAISE_INTERVAL + CHECK_INTERVAL + 4
    fresh = Link(1340)
    assert fresh.run(60, lambda: fresh.size == 1340) <= 4


def test_a_path_that_takes_only_small_packets_is_noticed_soon_and_forgotten_when_packets_take_another() -> None:
    link = Link(MIN_MTU - 1)
    assert link.run(60, lambda: link.paths.small_packets_only() == {ONE}) <= 4
    assert link.size == MIN_MTU, "no interface can have a smaller MTU"
    link.mtu = 1500
    link.paths.restart()
    link.run(3)
    assert (link.size, link.paths.small_packets_only()) == (MTU, frozenset())


@pytest.mark.parametrize("idle_for", range(int(CHECK_INTERVAL) + 2))
@pytest.mark.parametrize("full_for", [0, 12])
def test_an_upload_that_fills_a_queue_does_not_make_a_path_narrow(idle_for: int, full_for: int) -> None:
    link = Link(1500)
    link.run(idle_for)
    link.round_trip, link.mtu = 2.5, SMALL_PROBE
    assert link.run(full_for, lambda: link.size < MTU) == full_for
    link.mtu = 1500
    assert link.run(60, lambda: link.size < MTU) == 60


def test_a_slow_link_that_takes_less_is_noticed_too() -> None:
    link = Link(1340)
    link.round_trip = 2.5
    assert link.run(120, lambda: link.size == 1340) <= 40


def test_a_member_that_answers_no_ping_has_no_size_limit_and_no_quality() -> None:
    link = Link(0)
    link.run(120)
    assert link.size == MTU
    assert link.paths.quality() == {}


def test_a_silent_path_gets_no_probes_of_other_sizes_until_it_answers() -> None:
    """The cause may be an overloaded relay."""
    link = Link(0)
    link.run(2)
    assert link.sizes == {SMALL_PROBE, MTU}
    link.mtu = 1340
    assert link.run(60, lambda: link.size == 1340) <= 3


def test_time_and_loss_are_those_of_the_last_echoes() -> None:
    link = Link(1500)
    link.run(ECHOES_AVERAGED * ECHO_INTERVAL)
    assert (link.paths.quality()[ONE].round_trip, link.paths.quality()[ONE].lost) == (0.03, 0.0)
    link.round_trip = 0.2
    link.lost = 1.0
    link.run(ECHOES_AVERAGED * ECHO_INTERVAL / 2)
    assert link.paths.quality()[ONE].lost == pytest.approx(0.5, abs=0.1)
    link.lost = 0.0
    link.run(ECHOES_AVERAGED * ECHO_INTERVAL + ECHO_TIMEOUT)
    assert (link.paths.quality()[ONE].round_trip, link.paths.quality()[ONE].lost) == (0.2, 0.0)


def test_echoes_that_are_lost_while_the_tunnel_is_being_made_do_not_count() -> None:
    link = Link(1500, lost=1.0)
    link.run(3 * ECHO_INTERVAL)
    assert link.paths.quality() == {}
    link.lost = 0.0
    link.run(ECHO_INTERVAL + ECHO_TIMEOUT)
    assert link.paths.quality()[ONE].lost == 0.0


def test_a_path_that_nobody_uses_costs_nothing_and_its_size_is_remembered_for_a_while() -> None:
    link = Link(1300)
    link.run(30)
    link.run(USED_FOR + ECHO_INTERVAL, used=False)
    sent = link.sent
    link.run(REMEMBER_MTU_FOR / 2, used=False)
    assert link.sent == sent
    assert (link.size, link.paths.quality()) == (1300, {})
    link.run(REMEMBER_MTU_FOR, used=False)
    assert (link.size, link.deadline) == (MTU, None)


def test_one_packet_costs_one_measurement_whose_result_is_reported_for_a_while() -> None:
    link = Link(1500)
    link.run(1.0)
    link.run(USED_FOR - 2.0, used=False)
    assert (link.sent, link.paths.quality()[ONE].size) == (2, MTU)


def test_a_relayed_path_is_measured_when_it_lasts_or_moves() -> None:
    paths, other = MeasuredPaths(), NodeKey(bytes([1]) * 32)
    paths.note_traffic([ONE, other], MTU, 0.0, relayed={ONE, other})
    assert paths.take_due(Schedule(0.0)) == []
    paths.restart({other})
    assert [(echo.to, echo.size) for echo in paths.take_due(Schedule(0.9))] == [(other, MTU), (other, SMALL_PROBE)]
    assert [(echo.to, echo.size) for echo in paths.take_due(Schedule(RELAYED_DELAY))] == [
        (ONE, MTU),
        (ONE, SMALL_PROBE),
    ]


def test_the_mtu_of_a_path_through_lagging_relays_is_measured_later() -> None:
    paths = MeasuredPaths()
    paths.note_traffic([ONE], MTU, 0.0, relayed={ONE}, delay=8.0)
    assert paths.take_due(Schedule(RELAYED_DELAY + 7.9)) == []
    assert [echo.size for echo in paths.take_due(Schedule(RELAYED_DELAY + 8.0))] == [MTU, SMALL_PROBE]


def test_of_many_members_the_first_ones_are_measured() -> None:
    paths = MeasuredPaths()
    keys = [NodeKey(number.to_bytes(32, "big")) for number in range(2 * MAX_MEASURED)]
    paths.note_traffic(keys, MTU, 0.0)
    assert [echo.to for echo in paths.take_due(Schedule(0.0)) if echo.size == SMALL_PROBE] == keys[:MAX_MEASURED]
    # When the first ones have fallen silent, others get their turn.
    paths.take_due(Schedule(USED_FOR))
    paths.note_traffic(keys[MAX_MEASURED:], MTU, USED_FOR)
    assert {echo.to for echo in paths.take_due(Schedule(USED_FOR))} == set(keys[MAX_MEASURED:])


def test_pings_lost_during_an_outage_do_not_count_as_loss() -> None:
    link = Link(1500)
    link.run(60)
    link.mtu = 0
    link.run(60)
    assert link.paths.quality()[ONE].lost > 0.3
    link.mtu = 1500
    link.run(2 * ECHO_INTERVAL)
    assert link.paths.quality()[ONE].lost == 0


def qualities_after(pattern: str) -> list[Quality | None]:
    """The quality after each small request. `.` is one that is answered, and `x` one that is lost."""
    paths, qualities = MeasuredPaths(), []
    for step, outcome in enumerate(pattern):
        now = step * 2 * ECHO_INTERVAL
        paths.note_traffic([ONE], MTU, now)
        small = []
        for echo in paths.take_due(Schedule(now)):
            if echo.size == SMALL_PROBE:
                small.append(echo)
            if echo.size != SMALL_PROBE or outcome == ".":
                paths.record_reply(ONE, echo.number, 0.03)
        assert len(small) == 1
        paths.take_due(Schedule(now + ANSWER_TIMEOUT))
        assert paths.take_due(Schedule(now + ECHO_TIMEOUT)) == []
        qualities.append(paths.quality().get(ONE))
    return qualities


@pytest.mark.parametrize(
    ("pattern", "is_lossy"),
    [
        ("....x....x....x....x", True),
        (".xx.x.x", True),
        (".xxxxx.xxxxxx.xxxxx.", True),
        (".x.x.x.x.xxxxx.", True),
        ("....x....x....x.....", False),
        (".x.x.x...............x", False),
        ("....xxxx....", False),
        ("..x...xxxxxxxx....", False),
        ("xxx.x.x.x", False),
    ],
)
def test_a_path_is_lossy_once_it_loses_four_of_twenty_echoes_at_several_times(pattern: str, is_lossy: bool) -> None:
    quality = qualities_after(pattern)[-1]
    assert quality.is_lossy == is_lossy
    if is_lossy:
        assert quality.lost == pytest.approx(pattern.count("x") / len(pattern))


def test_a_path_stays_lossy_until_its_loss_is_almost_gone() -> None:
    qualities = qualities_after("....x" * 4 + "......x" * 6 + "." * ECHOES_AVERAGED)
    assert [is_lossy for is_lossy, _ in groupby(each.is_lossy for each in qualities)] == [False, True, False]


@pytest.mark.parametrize("begins_at", [60, 63, 67, 71])
def test_an_outage_of_any_length_does_not_make_a_path_lossy(begins_at: int) -> None:
    """During an outage, the search for the MTU adds a request each second. Their losses are known after the first
    replies."""
    for seconds in (3, 6, 9, 14, 22, 40, 150):
        link = Link(1500)
        link.run(begins_at)
        for link.mtu, duration in ((0, seconds), (1500, 15)):
            ran = link.run(duration, lambda paths=link.paths: any(each.is_lossy for each in paths.quality().values()))
            assert ran == duration


def test_the_round_trip_time_follows_a_change_within_three_echoes() -> None:
    link = Link(1500)
    link.run(ECHOES_AVERAGED * ECHO_INTERVAL)
    link.round_trip = 0.8
    link.run(3 * ECHO_INTERVAL)
    assert link.paths.quality()[ONE].round_trip == 0.8


def test_the_round_trip_time_is_old_while_no_echo_is_answered() -> None:
    assert [each.is_silent for each in qualities_after(".xxxxx.")] == [False] * 5 + [True, False]


@pytest.mark.parametrize("claimed", [1e300, float("inf")])
def test_a_reply_with_an_impossible_time_counts_as_lost(claimed: float) -> None:
    link = Link(1500)
    link.paths.note_traffic([ONE], MTU, 0.0)
    for echo in link.paths.take_due(Schedule(0.0)):
        link.paths.record_reply(ONE, echo.number, claimed)
    assert link.paths.quality() == {}
    link.mtu = 1340
    link.run(60)
    assert link.size == 1340


@pytest.mark.parametrize("silent_rounds", range(1, 8))
def test_an_outage_that_ends_between_the_large_packets_and_a_small_one_does_not_lower_the_size(silent_rounds) -> None:
    search, now, rounds = PathMtuSearch(MTU), 0.0, 0
    while rounds < silent_rounds + 3:
        if sizes := search.take_due(Schedule(now)):
            rounds += 1
            for size in sizes if rounds > silent_rounds else [SMALL_PROBE] if rounds == silent_rounds else []:
                search.note_answer(size, now + 0.5)
        assert search.size == MTU
        now += 1.0


def test_larger_packets_are_tried_even_if_that_falls_due_during_a_routine_check() -> None:
    search = PathMtuSearch(MTU)

    def step(now: float, link_mtu: int) -> list[int]:
        sizes = search.take_due(Schedule(now))
        for size in sizes:
            if size <= link_mtu:
                search.note_answer(size, now)
        return sizes

    for now in (0.0, 1.0, 2.0, 3.0):
        step(now, MIN_MTU)
    assert search.size == MIN_MTU
    raise_at = 3.0 + RAISE_INTERVAL
    assert step(raise_at - 0.5, MTU) == [MIN_MTU]
    for delay in (0.5, 0.5 + CHECK_INTERVAL, 1.5 + CHECK_INTERVAL):
        step(raise_at + delay, MTU)
    assert search.size == MTU
