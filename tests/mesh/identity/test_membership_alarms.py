"""The warnings for a user whose certificate no admin has renewed."""

from itertools import permutations

from actors.mesh.identity.membership_alarms import MembershipAlarms, expiry_warning
from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.crdt.persisted_state import load_persisted_state
from smeg.documents.records import OwnRecord
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import DAY, VERIFIER, WALL, MadeMesh, NodeStore
from tests.mesh.worlds import context_of


def warning(days_left: int, time_limited: bool = False) -> str:
    problem = expiry_warning("home", WALL + days_left * DAY, WALL, time_limited=time_limited)
    return f"{problem.message} {problem.hint}"


def test_only_a_time_limited_member_is_warned_that_its_membership_ends() -> None:
    assert "membership of home ends on" in warning(5, time_limited=True)
    assert "stays a member" in warning(5)
    assert "ended on" in warning(-400)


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


def has_left(mesh: MadeMesh, *documents: bytes) -> bool:
    node = mesh.founder()
    stored = context_of(mesh, node).committer.stored
    return load_persisted_state(replace(stored, documents=documents), node.key, VERIFIER).left


def test_a_node_that_left_and_was_also_evicted_has_left_in_any_stored_order() -> None:
    mesh = MadeMesh("alarms")
    node = mesh.founder()
    for order in permutations((node.record(1).raw, node.leave(2).raw, mesh.evict(node).raw)):
        assert has_left(mesh, *order)


def test_a_node_that_came_back_after_its_leave_has_not_left() -> None:
    mesh = MadeMesh("alarms")
    node = mesh.founder()
    assert not has_left(mesh, node.leave(2).raw, node.record(3).raw)
