"""A core is woken for every time that it has asked for, and never later."""

from hypothesis import given
from hypothesis import strategies as st

from smeg.util.schedule import MAX_ROUNDS, Schedule, act_until_settled

TIMES = st.lists(st.floats(0.0, 100.0), max_size=8)


@given(TIMES)
def test_a_core_acts_at_each_of_its_times_also_at_those_that_it_sets_while_it_acts(times: list[float]) -> None:
    acted: list[tuple[float, float]] = []
    waiting = times[:1]

    def act(schedule: Schedule) -> list[object]:
        for time in [time for time in waiting if schedule.is_due(time)]:
            waiting.remove(time)
            acted.append((time, schedule.now))
            waiting.extend(times[len(acted) : len(acted) + 1])
        return []

    now: float | None = 0.0
    while now is not None:
        _, now = act_until_settled(act, now)
    assert [time for time, _ in acted] == times
    assert [at for _, at in acted] == [max(times[: count + 1]) for count in range(len(times))]


def test_a_time_that_is_always_due_does_not_stop_a_core() -> None:
    rounds: list[bool] = []
    _, again = act_until_settled(lambda schedule: rounds.append(schedule.is_due(0.0)) or [], 5.0)
    assert (len(rounds), again) == (MAX_ROUNDS, 5.0)


def test_slack_delays_the_wake_up_but_not_a_core_that_is_awake() -> None:
    early, awake = Schedule(4.0), Schedule(5.0)
    assert (early.is_due(5.0, slack=0.5), early.deadline) == (False, 5.5)
    assert awake.is_due(5.0, slack=0.5)
