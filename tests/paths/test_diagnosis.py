"""The two ends of a silent tunnel watch a test handshake, and name only what it has shown."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.paths.sequence_numbers import SequenceNumbers
from actors.wireguard_device.diagnosis import steps
from actors.wireguard_device.diagnosis.causes import CLOCK_TOLERANCE, Observation, diagnose
from actors.wireguard_device.diagnosis.initiator import FIRST_TEST_AFTER, Initiator
from actors.wireguard_device.diagnosis.responder import RESET_INTERVAL, Responder
from smeg.errors import RemoteError
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.path_state import Cause, Diagnosis
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, WALL
from tests.paths.random_networks import started_stage
from tests.paths.sample_members import everybody, peers
from tests.paths.talking import talk

ASKER, OTHER = (everybody()[key] for key in peers()[:2])
KEY, INDEX = ASKER.certified.wireguard, b"idx1"
FLAG, TIME = st.booleans(), st.integers(WALL - 20, WALL + 20)


@QUICK
@given(
    st.builds(Observation, FLAG, FLAG, FLAG, FLAG, FLAG, TIME),
    st.none() | st.builds(steps.Report, st.just(INDEX), st.none() | FLAG, FLAG, FLAG, FLAG, TIME),
)
def test_a_cause_is_named_only_with_its_evidence(own, report):
    cause = diagnose(own, report).cause
    assert (cause is Cause.ANSWERED) == own.was_answered
    if cause in (Cause.PORT_CLOSED, Cause.NOT_ARRIVING):
        assert (own.was_sent, own.is_relayed, report.has_arrived) == (True, False, False)
        assert (cause is Cause.PORT_CLOSED) == own.udp_works_elsewhere
    if cause in (Cause.CLOCK_BEHIND, Cause.REFUSED):
        assert (report.has_arrived, report.knows_key, report.has_accepted) == (True, True, False)
        assert (cause is Cause.CLOCK_BEHIND) == (report.wall - own.wall > CLOCK_TOLERANCE)
    if cause is Cause.ANSWERS_LOST:
        assert report.has_accepted
    if cause is Cause.UNKNOWN_KEY:
        assert not report.knows_key


@QUICK
@given(st.binary(max_size=300) | st.binary(max_size=40).map(lambda rest: b"\x97\x04\xc4\x04idx1" + rest))
def test_any_body_is_read_or_refused(body):
    try:
        step = steps.read(body)
    except RemoteError:
        return
    assert steps.read(steps.pack(step)) == step


class OtherEnd:
    def __init__(self):
        self.answering = Responder(Random(1).randbytes, lambda: WALL)

    def question(self, now, asker=ASKER, index=INDEX):
        watching = self.answering.begin(asker, steps.Announcement(index, KEY), self._stats(100), now)
        return steps.ReportRequest(index, watching.challenge, asks_for_reset=True)

    def report(self, question, now, received=100, asker=ASKER):
        return self.answering.finish(asker, question, self._stats(received), {INDEX}, now)

    def _stats(self, received):
        return {member.certified.wireguard: PeerStats(None, None, received, 0) for member in (ASKER, OTHER)}


def test_a_peer_is_forgotten_only_for_a_fresh_challenge():
    end = OtherEnd()
    recorded = end.question(0.0)
    assert end.report(replace(recorded, challenge=bytes(16)), 1.0) is None
    assert end.report(recorded, 1.0).has_reset_peer
    end.question(60.0)
    assert end.report(recorded, 61.0) is None


def test_a_peer_is_forgotten_at_most_once_in_ten_seconds():
    end = OtherEnd()
    times = 0.0, RESET_INTERVAL - 1, RESET_INTERVAL + 0.1
    assert [end.report(end.question(now), now).has_reset_peer for now in times] == [True, False, True]


def test_a_peer_stays_if_wireguard_accepts_its_packets_or_another_member_asks():
    end = OtherEnd()
    assert not end.report(end.question(0.0), 1.0, received=248).has_reset_peer
    assert not end.report(end.question(2.0, OTHER), 3.0, asker=OTHER).has_reset_peer


def test_the_cause_for_a_direct_path_is_not_taken_for_the_cause_when_the_other_path_fails_too():
    """A cause counts as a sign that the member is alive, but the member may have lost its power just now."""
    asking = Initiator(KEY, Random(1).randbytes, lambda _: 0.0)
    asking.set_troubled({OTHER.key: False}, 0.0)
    asking.take_due((), 100.0)
    asking.conclude(OTHER.key, Diagnosis(Cause.NOT_ARRIVING))
    asking.set_troubled({OTHER.key: True}, 101.0)
    assert (asking.diagnoses, asking.next_poll()) == ({}, 101.0 + FIRST_TEST_AFTER)


def test_a_correction_changes_only_the_numbers_for_the_member_that_sent_it():
    numbers = SequenceNumbers(lambda: WALL)
    numbers.continue_from(OTHER.key, 2**64 - 1)
    assert 2**63 < numbers.next_for(OTHER.key) < numbers.next_for(OTHER.key) < 2**64
    assert numbers.next_for(ASKER.key) < 1000 * (WALL + 1)


# Whole daemons in the simulator.


def said(stage, host, about):
    """The reason in `members`, and the hints of `status`."""
    dashboard = stage.hosts[host].dashboard
    status = dashboard.status(None, stage.world.runtime.time)
    row = next(row for row in dashboard.members("demo")["members"] if row["name"] == about)
    return row.get("reason", ""), " ".join(each["hint"] for each in (*status["problems"], *status.get("notes", ())))


def block(stage, one, other, seconds=20.0):
    stage.internet.blocked.add(frozenset((one, other)))
    assert talk(stage, [(one, other)], seconds) == []


@pytest.mark.slow
def test_a_port_is_named_while_packets_do_not_arrive_there_but_reach_another_member():
    stage = started_stage({"open": 3}, seed=0)
    block(stage, "open-1", "open-2")
    assert "do not arrive at UDP port 51820 of open-2" in said(stage, "open-1", "open-2")[0]
    stage.internet.blocked.clear()
    talk(stage, [("open-1", "open-2")], 20.0)
    assert said(stage, "open-1", "open-2")[0] == ""


@pytest.mark.slow
def test_a_host_that_reaches_nobody_by_udp_names_the_direction_and_no_port():
    stage = started_stage({"open": 2, "hotel": 1}, seed=0)
    talk(stage, [("hotel-1", "open-1")], 10.0)
    reason, hints = said(stage, "hotel-1", "open-1")
    assert reason.endswith("UDP packets from this host do not arrive at open-1")
    assert "drops UDP from this host" in hints
    assert "port" not in hints + said(stage, "open-1", "hotel-1")[1]


@pytest.mark.slow
def test_no_port_is_named_for_a_peer_in_another_address_family():
    stage = started_stage({"open": 1, "old": 1, "new": 1}, seed=0)
    assert talk(stage, [("new-1", "old-1")], 20.0) == []
    assert "old-1 has no known endpoint in an address family" in said(stage, "new-1", "old-1")[0]
