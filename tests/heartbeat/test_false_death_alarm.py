"""An alarm names the member that keeps reporting this node dead. A few mistakes raise no alarm."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from actors.heartbeat.false_death_alarm import FALSE_REPORTS, REPORT_WINDOW, FalseDeathAlarm
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import EVERYBODY, PEERS, SECOND, OneCore, members
from tests.helpers.builders import QUICK


@QUICK
@given(st.lists(st.tuples(st.sampled_from(PEERS[:3]), st.integers(0, 80)), max_size=150))
def test_the_first_sender_of_many_false_reports_is_named_until_they_expire(reports: list[tuple[NodeKey, int]]) -> None:
    alarm, first = FalseDeathAlarm(), dict[int, NodeKey]()
    for sender, report in reports:
        alarm.count(sender, bytes([report]), 0.0)
        first.setdefault(report, sender)
    counts = Counter(first.values())
    alarm.update(EVERYBODY, 1.0)
    assert (alarm.culprit is not None) == (max(counts.values(), default=0) >= FALSE_REPORTS)
    assert alarm.culprit is None or counts[alarm.culprit] == max(counts.values())
    alarm.update(EVERYBODY, REPORT_WINDOW + 1.0)
    assert alarm.culprit is None


def test_the_alarm_names_the_liar_and_ends_when_the_reports_expire() -> None:
    known = members(12)
    liar = next(key for key in known if key != SECOND)
    node = OneCore(SECOND, known)

    def alarms() -> list[str]:
        return [problem.message for problem in node.core.problems()]

    for incarnation in range(FALSE_REPORTS):
        assert alarms() == []
        node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(SECOND, incarnation, 0, MemberState.DEAD).raw]), liar)
        node.pass_time(1.0)
    node.pass_time(10.0)
    (reports,) = alarms()
    assert reports.startswith(f"{known[liar].record.name} ")
    node.pass_time(REPORT_WINDOW + 10.0)
    assert alarms() == []


def test_a_laptop_that_keeps_losing_its_network_accuses_nobody() -> None:
    known = members(12)
    server = next(key for key in known if key != SECOND)
    node = OneCore(SECOND, known)
    for incarnation in range(2 * FALSE_REPORTS):
        node.deliver(m.SleptOrMoved(has_slept=False, has_moved=True))
        report = StateUpdate(SECOND, incarnation, 0, MemberState.DEAD)
        node.receive(pack(PayloadKind.STATE_UPDATES, [report.raw]), server)
    assert not list(node.core.problems())
