"""Two daemons run with the same state: the user gets an alarm, they do not outbid each other without end, and the
alarm ends when one of them is gone."""

from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.publisher import ALARM_DURATION, LONGEST_PAUSE, STARTUP_GRACE, ConflictBackoff
from actors.mesh.record import OwnRecordWriter
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.util.schedule import Schedule
from tests.helpers.builders import QUICK, MadeMesh, NodeStore

MESH = MadeMesh("twice")
NODE = MESH.founder()
STORE = NodeStore(MESH.id)
STORE.take(NODE.documents())
CERTIFIED = STORE.members[NODE.key].certified


def codes(second: ConflictBackoff, now: float) -> list[str]:
    second.act(Schedule(now))
    return [problem.code for problem in second.problems()]


def test_a_conflict_is_reported_when_the_daemon_has_run_for_a_while() -> None:
    second = ConflictBackoff("demo")
    second.begin(0.0)
    for at in (1.0, 2.0, STARTUP_GRACE - 1.0):
        second.note_conflict(at)
        assert codes(second, at) == [], "a restored node finds its own earlier documents"
    assert codes(second, STARTUP_GRACE + 1.0) == [], "time alone makes it no worse"
    second.note_conflict(STARTUP_GRACE + 2.0)
    assert codes(second, STARTUP_GRACE + 2.0) == ["second-daemon"]


def test_the_alarm_ends_without_conflicts_and_may_come_again() -> None:
    second = ConflictBackoff("demo")
    second.begin(0.0)
    second.note_conflict(STARTUP_GRACE)
    assert codes(second, STARTUP_GRACE) == ["second-daemon"]
    schedule, at = Schedule(STARTUP_GRACE), STARTUP_GRACE + ALARM_DURATION
    second.act(schedule)
    assert schedule.deadline == at
    assert codes(second, at - 1.0) == ["second-daemon"]
    assert codes(second, at) == []
    second.note_conflict(at + 1.0)
    assert codes(second, at + 1.0) == ["second-daemon"]


@QUICK
@given(st.floats(0.01, 1.0), st.floats(600.0, 7200.0))
def test_two_conflicting_daemons_publish_few_records(late: float, lasts: float) -> None:
    """Each daemon answers as soon as it may, `late` seconds after the other one has published something."""
    both = ConflictBackoff("demo"), ConflictBackoff("demo")
    for one in both:
        one.begin(0.0)
    records, now, turn = 0, 0.0, 0
    while now < lasts:
        records += 1
        other = both[1 - turn]
        now += late
        other.note_conflict(now)
        now = max(now, other.paused_until)
        turn = 1 - turn
    assert records <= 14 + lasts / LONGEST_PAUSE


class Daemon:
    """A second daemon with the same state. Both see the same mesh."""

    def __init__(self, host: str) -> None:
        wanted = OwnRecord("own", gossip=(Endpoint(host, 51800),))
        self.writer = OwnRecordWriter(MESH.id, NODE.identity, wanted, CERTIFIED)

    def publish(self, store: NodeStore) -> None:
        document = self.writer.sign_if_changed()
        if document is not None:
            store.take([document.raw])


def test_each_record_of_the_other_daemon_is_one_conflict() -> None:
    store = NodeStore(MESH.id)
    store.take(NODE.documents())
    one, other = Daemon("192.0.2.1"), Daemon("192.0.2.2")
    one.writer.adopt_replicated_record(store.members)
    one.publish(store)
    assert not one.writer.adopt_replicated_record(store.members), "it has written that record itself"
    assert other.writer.adopt_replicated_record(store.members), "newer than what it knows of itself"
    assert not other.writer.adopt_replicated_record(store.members), "once"
    other.publish(store)
    assert one.writer.adopt_replicated_record(store.members)
    one.publish(store)
    assert store.members[NODE.key].record.gossip == (Endpoint("192.0.2.1", 51800),)


@given(st.booleans())
def test_of_two_records_with_one_counter_the_loser_is_written_again(first: bool) -> None:
    store = NodeStore(MESH.id)
    store.take(NODE.documents())
    both = [Daemon("192.0.2.1"), Daemon("192.0.2.2")]
    for one in both:
        one.writer.adopt_replicated_record(store.members)
    for one in both if first else reversed(both):
        one.publish(store)
    assert both[0].writer.counter == both[1].writer.counter
    assert sorted(one.writer.adopt_replicated_record(store.members) for one in both) == [False, True]
    assert sorted(one.writer.has_changes() for one in both) == [False, True]
