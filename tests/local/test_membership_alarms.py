"""The warnings for a user whose certificate no admin has renewed."""

from __future__ import annotations

from smeg import messages as m
from smeg.local.membership_alarms import MembershipAlarms
from tests.builders import DAY, WALL


def warnings(left: int, time_limited: bool = False, outdated: tuple[str, ...] = ()) -> list[str]:
    """The message and hint of each warning, this many days before the certificate ends."""
    alarms = MembershipAlarms("id", "home").warn(WALL + left * DAY, time_limited, outdated, WALL)
    return [f"{alarm.problem.message} {alarm.problem.hint}" for alarm in alarms if isinstance(alarm, m.Alarm)]


def test_members_of_older_releases_are_named_which_lose_the_others() -> None:
    assert warnings(31, outdated=("tokyo",)) == []
    (one,) = warnings(29, outdated=("tokyo", "lima"))
    assert "upgrade smeg-node on lima, tokyo" in one
    (many,) = warnings(-400, outdated=tuple(f"n{number}" for number in range(9)))
    assert "and 4 more" in many
    assert "ended on" in many


def test_only_a_time_limited_member_is_warned_that_its_membership_ends() -> None:
    assert "membership of home ends on" in warnings(5, time_limited=True)[0]
    assert "members stay" in warnings(5)[0]


def test_each_warning_is_given_once_and_taken_back() -> None:
    alarms = MembershipAlarms("id", "home")
    assert len(alarms.warn(WALL + DAY, False, (), WALL)) == 1
    assert alarms.warn(WALL + DAY, False, (), WALL + 60) == []
    assert alarms.warn(WALL + 300 * DAY, False, (), WALL) == [m.AlarmOver("id", "membership-ending")]
    alarms.warn(WALL + DAY, True, (), WALL)
    alarms.set_verdict("expired")
    ended, problem = alarms.alarms()
    assert ended == m.AlarmOver("id", "membership-ending")
    assert isinstance(problem, m.Alarm)
