"""Two daemons run with the same state: the user is told, they do not contradict each other without end, and the alarm
ends when one of them is gone."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.local.record import OwnRecordWriter
from smeg.local.second_daemon import ALARM_LASTS, CODE, LONGEST, STARTUP_GRACE, SecondDaemon
from smeg.schedule import Schedule
from tests.builders import QUICK, MadeMesh, NodeLedger

MESH = MadeMesh("twice")
NODE = MESH.founder()
LEDGER = NodeLedger(MESH.id)
LEDGER.take(NODE.documents())
STANDING = LEDGER.members[NODE.key].certified


def codes(second: SecondDaemon, now: float) -> list[str]:
    return [each.problem.code if isinstance(each, m.Alarm) else "over" for each in second.alarms(Schedule(now))]


def test_a_contradiction_is_told_when_the_daemon_has_run_for_a_while() -> None:
    second = SecondDaemon(MESH.id, "demo")
    second.begin(0.0)
    for at in (1.0, 2.0, STARTUP_GRACE - 1.0):
        second.note_conflict(at)
        assert codes(second, at) == [], "whose state was restored finds its own words"
    assert codes(second, STARTUP_GRACE + 1.0) == [], "time alone makes it no worse"
    second.note_conflict(STARTUP_GRACE + 2.0)
    assert codes(second, STARTUP_GRACE + 2.0) == [CODE]
    assert codes(second, STARTUP_GRACE + 3.0) == [], "once"


def test_the_alarm_ends_without_conflicts_and_may_come_again() -> None:
    second = SecondDaemon(MESH.id, "demo")
    second.begin(0.0)
    second.note_conflict(STARTUP_GRACE)
    assert codes(second, STARTUP_GRACE) == [CODE]
    schedule, at = Schedule(STARTUP_GRACE), STARTUP_GRACE + ALARM_LASTS
    second.alarms(schedule)
    assert schedule.deadline == at
    assert codes(second, at - 1.0) == []
    assert codes(second, at) == ["over"]
    second.note_conflict(at + 1.0)
    assert codes(second, at + 1.0) == [CODE]


@QUICK
@given(st.floats(0.01, 1.0), st.floats(600.0, 7200.0))
def test_two_conflicting_daemons_publish_few_records(late: float, lasts: float) -> None:
    """Each daemon answers as soon as it may, `late` seconds after the other one has published something."""
    both = SecondDaemon(MESH.id, "demo"), SecondDaemon(MESH.id, "demo")
    for one in both:
        one.begin(0.0)
    said, now, turn = 0, 0.0, 0
    while now < lasts:
        said += 1
        other = both[1 - turn]
        now += late
        other.note_conflict(now)
        now = max(now, other.quiet_until)
        turn = 1 - turn
    assert said <= 14 + lasts / LONGEST


class Elsewhere:
    """A second daemon with the same state. Both see the same mesh."""

    def __init__(self, place: str) -> None:
        wanted = OwnRecord("own", gossip=(Endpoint(place, 51800),))
        self.writer = OwnRecordWriter(MESH.id, NODE.identity, wanted, STANDING)

    def say(self, ledger: NodeLedger) -> None:
        document = self.writer.revise()
        if document is not None:
            ledger.take([document.raw])


def test_each_record_of_the_other_daemon_is_one_conflict() -> None:
    ledger = NodeLedger(MESH.id)
    ledger.take(NODE.documents())
    one, other = Elsewhere("192.0.2.1"), Elsewhere("192.0.2.2")
    one.writer.adapt_to_members(ledger.members)
    one.say(ledger)
    assert not one.writer.adapt_to_members(ledger.members), "that is its own word"
    assert other.writer.adapt_to_members(ledger.members), "newer than what it knows of itself"
    assert not other.writer.adapt_to_members(ledger.members), "once"
    other.say(ledger)
    assert one.writer.adapt_to_members(ledger.members)
    one.say(ledger)
    assert ledger.members[NODE.key].record.gossip == (Endpoint("192.0.2.1", 51800),)


@given(st.booleans())
def test_of_two_records_with_one_counter_the_loser_is_written_again(first: bool) -> None:
    ledger = NodeLedger(MESH.id)
    ledger.take(NODE.documents())
    both = [Elsewhere("192.0.2.1"), Elsewhere("192.0.2.2")]
    for one in both:
        one.writer.adapt_to_members(ledger.members)
    for one in both if first else reversed(both):
        one.say(ledger)
    assert both[0].writer.counter == both[1].writer.counter
    assert sorted(one.writer.adapt_to_members(ledger.members) for one in both) == [False, True]
    assert sorted(one.writer.has_news() for one in both) == [False, True]
