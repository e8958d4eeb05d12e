"""The warnings for a user whose certificate no admin has renewed."""

from __future__ import annotations

from smeg import messages as m
from smeg.local.membership_alarms import OwnStanding
from tests.builders import DAY, WALL


def told(left: int, brief: bool = False, outdated: tuple[str, ...] = ()) -> list[str]:
    """The message and hint of each warning, this many days before the certificate ends."""
    alarms = OwnStanding("id", "home").warn(WALL + left * DAY, brief, outdated, WALL)
    return [f"{alarm.problem.message} {alarm.problem.hint}" for alarm in alarms if isinstance(alarm, m.Alarm)]


def test_members_of_older_releases_are_named_which_lose_the_others() -> None:
    assert told(31, outdated=("tokyo",)) == []
    (one,) = told(29, outdated=("tokyo", "lima"))
    assert "upgrade smeg-node on lima, tokyo" in one
    (many,) = told(-400, outdated=tuple(f"n{number}" for number in range(9)))
    assert "and 4 more" in many
    assert "ended on" in many


def test_only_a_guest_is_told_that_its_membership_ends() -> None:
    assert "membership of home ends on" in told(5, brief=True)[0]
    assert "members stay" in told(5)[0]


def test_each_warning_is_given_once_and_taken_back() -> None:
    standing = OwnStanding("id", "home")
    assert len(standing.warn(WALL + DAY, False, (), WALL)) == 1
    assert standing.warn(WALL + DAY, False, (), WALL + 60) == []
    assert standing.warn(WALL + 300 * DAY, False, (), WALL) == [m.AlarmOver("id", "membership-ending")]
    standing.warn(WALL + DAY, True, (), WALL)
    standing.set_verdict("expired")
    ended, problem = standing.alarms()
    assert ended == m.AlarmOver("id", "membership-ending")
    assert isinstance(problem, m.Alarm)
