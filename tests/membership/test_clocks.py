"""A wrong clock is reported to the user of its host, and has no other effect."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.runtime.address import ActorKind
from actors.runtime.virtual import WALL_START
from smeg import messages as m
from smeg.crdt.clocks import Clocks, time_payload
from smeg.documents.keys import NodeKey
from smeg.problems.clock_check import TOLERATED_SKEW_SECONDS, skew_text
from smeg.wire.payloads import unpack
from tests.helpers.builders import QUICK, WALL
from tests.mesh.worlds import UntracedWorld, codes


@QUICK
@given(st.lists(st.integers(-(10**6), 10**6), min_size=1, max_size=12))
def test_a_clock_is_wrong_if_it_is_far_from_most_others(ahead: list[int]) -> None:
    clocks = Clocks()
    for node, each in enumerate(ahead):
        _, items = unpack(time_payload(WALL - each))
        clocks.compare(NodeKey(bytes([node]) * 32), items, WALL, float(node))
    far = max(
        sum(each > TOLERATED_SKEW_SECONDS for each in ahead), sum(each < -TOLERATED_SKEW_SECONDS for each in ahead)
    )
    assert (clocks.problem is not None) == (far > len(ahead) / 2)


def test_an_overloaded_node_does_not_take_its_delay_for_a_wrong_clock() -> None:
    world = UntracedWorld(19, 2, repair_interval=2.0)
    world.start()
    world.form()
    host = world.hosts[0]
    (membership,) = (actor for actor in host.runtime.actors if actor.kind is ActorKind.MEMBERSHIP)
    late = m.Received(membership.mesh, m.Channel.MEMBERSHIP, world.hosts[1].key, b"", time_payload(WALL_START - 100))
    for is_overloaded, problems in ((True, []), (False, ["clock-differs"])):
        for message in (m.OverloadChanged(membership.mesh, is_overloaded), late):
            membership.core.handle(message, host.runtime.now())
        assert [problem.code for problem in membership.core.problems()] == problems


def test_a_time_that_has_waited_during_a_sleep_is_no_wrong_clock() -> None:
    world = UntracedWorld(19, 2, repair_interval=2.0)
    world.start()
    world.form()
    host = world.hosts[0]
    (membership,) = (actor for actor in host.runtime.actors if actor.kind is ActorKind.MEMBERSHIP)
    old = m.Received(membership.mesh, m.Channel.MEMBERSHIP, world.hosts[1].key, b"", time_payload(WALL_START - 100))
    for message in (old, m.SleptOrMoved(has_slept=True, has_moved=False), old):
        membership.core.handle(message, host.runtime.now())
    assert membership.core.problems() == []


@pytest.mark.slow
def test_a_clock_that_is_a_day_off_raises_an_alarm_there_and_changes_nothing_else() -> None:
    world = UntracedWorld(19, 4, heartbeat_interval=1.0, repair_interval=2.0)
    world.start()
    world.form()
    *others, wrong = world.hosts
    for error in (24 * 3600.0, -24 * 3600.0):
        wrong.runtime.wall_error = error
        assert world.run(60.0, lambda: "clock-differs" in codes(wrong))
        assert not any("clock-differs" in codes(host) for host in others)
        assert all(set(host.members("demo").values()) == {"alive"} for host in world.hosts)
        wrong.runtime.wall_error = 0.0
        assert world.run(120.0, lambda: "clock-differs" not in codes(wrong))


def test_the_problem_follows_a_clock_that_is_set_to_another_wrong_time() -> None:
    clocks, (_, items) = Clocks(), unpack(time_payload(WALL))
    for ahead in (3600, -7200):
        clocks.compare(NodeKey(bytes(32)), items, WALL + ahead, 0.0)
        assert clocks.problem is not None
        assert skew_text(ahead) in clocks.problem.message
