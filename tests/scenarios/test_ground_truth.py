"""The truth about the hosts of a scenario: which of them others may think dead, and which they should."""

from hypothesis import given
from hypothesis import strategies as st

from scenarios.runner.ground_truth import SETTLING_TIME, GroundTruth, HostState
from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.reading import parse
from scenarios.script.selectors import EVERYONE
from tests.helpers.builders import QUICK

SCRIPT = parse("hosts: {peers: {count: 4}, late: {count: 1, begins: off}}\nsettings: {}\n", "made.yaml")
HOSTS = ("peers-1", "peers-2", "peers-3", "peers-4", "late-1")
VERBS = (a.Start, a.Stop, a.Kill, a.PowerOff, a.Pause, a.Resume)


def truth(*acts: tuple[type[a.Start | a.Stop | a.Kill | a.PowerOff | a.Pause | a.Resume], str, float]) -> GroundTruth:
    made = GroundTruth(SCRIPT, 5)
    for verb, host, at in acts:
        made.apply(ResolvedAction(verb(EVERYONE), (host,)), at)
    return made


def test_a_host_should_be_thought_dead_while_it_is_down_and_alive_soon_after_its_return() -> None:
    made = truth((a.Kill, "peers-1", 1.0), (a.PowerOff, "peers-2", 1.0))
    assert made.expected_dead("demo", "peers-3") == {"peers-1", "peers-2", "late-1"}
    made.apply(ResolvedAction(a.Start(EVERYONE), ("peers-1", "late-1")), 9.0)
    assert made.expected_dead("demo", "peers-3") == {"peers-2"}
    assert made.may_seem_dead("peers-1", "peers-3", 9.0 + SETTLING_TIME)
    assert not made.may_seem_dead("peers-1", "peers-3", 9.1 + SETTLING_TIME)


def test_a_paused_host_may_be_thought_dead_but_may_not_think_others_dead() -> None:
    made = truth((a.Pause, "peers-1", 1.0))
    assert made.may_seem_dead("peers-1", "peers-2", 4.0)
    made.apply(ResolvedAction(a.Pause(EVERYONE), ("peers-1",), undo=True), 9.0)
    assert made.host_states["peers-1"] is HostState.UP
    assert not made.may_seem_dead("peers-2", "peers-1", 9.1)
    assert not made.has_valid_view("peers-1", 9.1)


def test_each_side_of_a_partition_may_think_the_other_dead_and_should() -> None:
    made = truth()
    made.apply(ResolvedAction(a.Partition(()), (), (HOSTS[:2], HOSTS[2:])), 1.0)  # type: ignore[arg-type]
    assert made.expected_dead("demo", "peers-1") == {"peers-3", "peers-4", "late-1"}
    assert made.may_seem_dead("peers-3", "peers-1", 100.0)
    assert not made.may_seem_dead("peers-2", "peers-1", 100.0)
    made.apply(ResolvedAction(a.Heal(), HOSTS), 100.0)
    assert made.expected_dead("demo", "peers-1") == {"late-1"}
    assert not made.may_seem_dead("peers-3", "peers-1", 100.1 + SETTLING_TIME)


def test_hosts_that_a_new_partition_reconnects_may_think_each_other_dead_for_a_while() -> None:
    made = truth()
    made.apply(ResolvedAction(a.Partition(()), (), (HOSTS[:2], HOSTS[2:])), 1.0)  # type: ignore[arg-type]
    assert not made.may_seem_dead("peers-2", "peers-1", 1.1)
    made.apply(ResolvedAction(a.Partition(()), (), (HOSTS[:3], HOSTS[3:])), 20.0)  # type: ignore[arg-type]
    assert made.may_seem_dead("peers-3", "peers-1", 20.0 + SETTLING_TIME)
    assert not made.may_seem_dead("peers-3", "peers-1", 20.1 + SETTLING_TIME)


def test_an_event_without_effect_on_a_host_changes_nothing() -> None:
    made = truth((a.Pause, "late-1", 1.0), (a.Kill, "late-1", 2.0), (a.Resume, "late-1", 3.0))
    assert made.host_states["late-1"] is HostState.OFF
    made = truth((a.Pause, "peers-1", 1.0), (a.Start, "peers-1", 2.0))
    assert made.host_states["peers-1"] is HostState.PAUSED


@QUICK
@given(st.lists(st.tuples(st.sampled_from(VERBS), st.sampled_from(HOSTS)), max_size=12))
def test_nobody_should_be_thought_dead_who_may_not(acts: list[tuple[type[a.Start], str]]) -> None:
    made = truth(*((verb, host, float(at)) for at, (verb, host) in enumerate(acts)))
    for by in HOSTS:
        for subject in made.expected_dead("demo", by):
            assert made.may_seem_dead(subject, by, 1000.0)
        if made.running(by):
            for subject in set(HOSTS) - made.expected_dead("demo", by) - {by}:
                assert not made.may_seem_dead(subject, by, 1000.0)
