"""The warnings for a user whose certificate no admin has renewed."""

from __future__ import annotations

from smeg import messages as m
from smeg.documents.records import OwnRecord
from smeg.local.identity.membership_alarms import MembershipAlarms, expiry_warning
from smeg.local.record import OwnRecordWriter
from smeg.schedule import Schedule
from tests.helpers.builders import DAY, WALL, MadeMesh, NodeStore
from tests.local.worlds import context_of


def warning(days_left: int, time_limited: bool = False, outdated: tuple[str, ...] = ()) -> str:
    problem = expiry_warning("home", WALL + days_left * DAY, WALL, time_limited=time_limited, outdated=outdated)
    return f"{problem.message} {problem.hint}"


def test_the_warning_names_the_members_of_older_releases() -> None:
    assert "upgrade smeg-node on lima, tokyo" in warning(29, outdated=("tokyo", "lima"))
    many = warning(-400, outdated=tuple(f"n{number}" for number in range(9)))
    assert "and 4 more" in many
    assert "ended on" in many


def test_only_a_time_limited_member_is_warned_that_its_membership_ends() -> None:
    assert "membership of home ends on" in warning(5, time_limited=True)
    assert "stays a member" in warning(5)


def test_the_warning_ends_with_a_renewal_or_with_the_membership() -> None:
    mesh = MadeMesh("alarms")
    node, store = mesh.founder(), NodeStore(mesh.id)
    store.take(node.documents())
    context, certified = context_of(mesh, node), store.members[node.key].certified
    context.publisher.begin(OwnRecordWriter(mesh.id, node.identity, OwnRecord("own"), certified), (), 0.0)
    alarms = MembershipAlarms(context)

    def reported(days_left: int, verdict: str = "member") -> list[str]:
        context.wall = lambda: certified.expires - days_left * DAY
        alarms.update(m.MembersChanged(mesh.id, store.members, {}, verdict), 0.0)
        alarms.act(Schedule(0.0))
        return [problem.code for problem in alarms.problems()]

    assert reported(31) == []
    assert reported(29) == ["membership-ending"]
    assert reported(28) == ["membership-ending"]
    assert reported(300) == []
    assert reported(1) == ["membership-ending"]
    assert reported(0, "expired") == ["membership-expired"]
