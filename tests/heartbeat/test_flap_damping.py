"""A member that keeps reporting live members dead soon causes no packet loss, and real deaths are still
found."""

import pytest

from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.flap_damping import FLAP_WINDOW, FLAPS, HOLD_TIME, FlapDamping
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg.documents.keys import NodeKey
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import FIRST, HB, LAST, SECOND, THIRD, Bench, OneCore, members, received
from tests.helpers.variations import long_cases

SAMPLE_EVERY = 0.07
"""Seconds between two checks of which members are thought dead."""
CRASH = 4.5
"""Seconds within which all members know of a crash."""


class Lies:
    """One of several members keeps telling others that every member but itself is dead."""

    def __init__(self, peers: int, loss: float = 0.0) -> None:
        self.bench = Bench(members(peers), loss=loss)
        self.liar, *self.others = self.bench.known
        self.bench.run(12.0)

    def _lie(self, to: list[NodeKey]) -> None:
        liar = self.bench.cores[self.liar]
        reports = [
            StateUpdate(other, liar._states.incarnation(other) + 1, liar._roll_call.epoch + 3, MemberState.DEAD)
            for other in self.others
        ]
        for other in to:
            self.bench._at(
                self.bench.now,
                other,
                received(self.liar, pack(PayloadKind.STATE_UPDATES, [update.raw for update in reports])),
            )

    def run(self, seconds: float, every: float, to: list[NodeKey] | None = None) -> float:
        """The share of time for which a live member thinks another one dead, on average."""
        wrong, samples, end, lie_at = 0, 0, self.bench.now + seconds, 0.0
        while self.bench.now < end:
            if self.bench.now >= lie_at:
                self._lie(self.others if to is None else to)
                lie_at = self.bench.now + every
            self.bench.run(SAMPLE_EVERY)
            living = [key for key in self.others if key not in self.bench.dead]
            wrong += sum(len(self.bench.views[key].pruned.intersection(living)) for key in living)
            samples += len(living) * (len(living) - 1)
        return wrong / samples


@pytest.mark.slow
@pytest.mark.parametrize(("peers", "every"), [(5, SAMPLE_EVERY), *long_cases((10, 0.5))])
def test_repeated_false_reports_soon_prune_nobody(peers: int, every: float) -> None:
    lies = Lies(peers)
    lies.run(10.0, every)
    assert lies.run(5.0, every) < 0.002


@pytest.mark.slow
def test_false_reports_to_a_single_member_on_a_lossy_network_soon_prune_nobody() -> None:
    lies = Lies(8, loss=0.05)
    lies.run(20.0, 0.5, lies.others[:1])
    assert lies.run(20.0, 0.5, lies.others[:1]) < 0.001


@pytest.mark.slow
def test_only_the_death_of_a_member_that_has_flapped_is_found_later() -> None:
    lies = Lies(8)
    lies.run(12.0, 0.5)
    lies.bench.run(10.0)
    lies.bench.kill(lies.others[0])
    assert lies.bench.run(CRASH + HOLD_TIME, lambda: lies.bench.agree(lies.others[0]))
    lies.bench.run(5.0)
    lies.bench.kill(lies.liar)
    assert lies.bench.run(CRASH, lambda: lies.bench.agree(lies.liar, lies.others[0]))


@pytest.mark.slow
def test_false_reports_do_not_hide_a_death() -> None:
    lies = Lies(8)
    lies.run(12.0, 0.5)
    lies.bench.kill(lies.others[0])
    lies.run(CRASH + 2 * HOLD_TIME, 0.5)
    dead = lies.others[0]
    assert all(dead in lies.bench.views[key].pruned for key in lies.others[1:])


# A single node.


def refutes(
    node: OneCore, member: NodeKey, times: int, after: float = 0.3, kind: MemberState = MemberState.DEAD
) -> None:
    """Report a member's death so many times. The member refutes each report after `after` seconds."""
    for incarnation in range(times):
        node.receive(report(member, incarnation, kind))
        node.pass_time(after)
        node.receive(report(member, incarnation + 1, MemberState.ALIVE), LAST)
        node.pass_time(1.0)
    assert node.pruned == frozenset()


def report(member: NodeKey, incarnation: int, kind: MemberState) -> bytes:
    return pack(PayloadKind.STATE_UPDATES, [StateUpdate(member, incarnation, 0, kind).raw])


def test_a_report_is_held_back_only_for_a_member_that_refuted_the_last_ones_quickly() -> None:
    for times, after, member, waits in (
        (FLAPS, 0.3, THIRD, True),
        (FLAPS - 1, 0.3, THIRD, False),
        (FLAPS, HOLD_TIME + 0.1, THIRD, False),
        (FLAPS, 0.3, FIRST, False),
    ):
        node = OneCore(SECOND)
        refutes(node, THIRD, times, after)
        node.emitted.clear()
        node.receive(report(member, FLAPS, MemberState.DEAD))
        assert (node.pruned == {member}) != waits
        assert node.sent(PayloadKind.STATE_UPDATES), "its subject has to hear of it"
        node.pass_time(HOLD_TIME)
        assert node.pruned == {member}, "nobody refuted it"


def test_without_a_restart_grace_daemon_down_is_held_back_too() -> None:
    for grace, waits in ((0.0, True), (30.0, False)):
        node = OneCore(SECOND, detection=DetectionConfig(HB, fast=False, restart_grace=grace))
        refutes(node, THIRD, FLAPS, kind=MemberState.DAEMON_DOWN)
        node.receive(report(THIRD, FLAPS, MemberState.DAEMON_DOWN))
        assert (THIRD not in node.pruned | node.down) == waits
        node.receive(report(THIRD, FLAPS + 1, MemberState.ALIVE))
        node.pass_time(HOLD_TIME)
        assert node.pruned == frozenset()


def test_refutations_count_for_an_hour_and_a_member_that_left_leaves_none() -> None:
    damping = FlapDamping()
    for second in range(FLAPS):
        assert not damping.is_flapping(THIRD, second)
        damping.note_report(THIRD, second)
        damping.note_alive(THIRD, second)
    assert damping.is_flapping(THIRD, FLAP_WINDOW - 1)
    assert not damping.is_flapping(THIRD, FLAP_WINDOW)
    damping.hold(StateUpdate(THIRD, 0, 0, MemberState.DEAD), 5.0)
    damping.forget(THIRD)
    assert (damping.take_expired(Schedule(1e9)), damping.is_flapping(THIRD, 5.0)) == ([], False)
