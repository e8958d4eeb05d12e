"""The results of a service's probes become a verdict soon, and with hysteresis."""

from ipaddress import IPv4Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.prober.service_monitor import ADDRESS_GRACE, NO_ADDRESS, RECOVERING, ServiceHealth, ServiceMonitor
from smeg import messages as m
from smeg.model.routes.probing import RECOVERED_AFTER
from smeg.model.routes.withheld_offers import NOT_CHECKED
from smeg.util.schedule import act_until_settled

WIKI = m.ServiceCheck(IPv4Address("10.9.191.7"), IPv4Address("10.9.0.2"), 8080)
DNS = m.ServiceCheck(IPv4Address("10.9.191.8"), IPv4Address("10.9.0.2"), 53)
SILENT = "no answer"


def verdicts(*faults):
    health = ServiceHealth()
    found = []
    for second, fault in enumerate(faults):
        health.record(fault, float(second))
        found.append(health.verdict)
    return found


def test_the_first_verdict_takes_one_success_or_two_failures():
    assert verdicts("") == [""]
    assert verdicts("refused", "") == [None, ""]
    assert verdicts("refused", "refused", "") == [None, "refused", ""]


def test_a_failed_check_returns_after_ten_seconds_of_success():
    successes = [""] * (int(RECOVERED_AFTER) + 1)
    assert verdicts("", "503", "503", *successes) == ["", "", "503", "503", *[RECOVERING] * 9, ""]


def test_a_reason_changes_only_when_the_new_one_is_seen_twice():
    assert verdicts("502", "503", "502", "503", "502", "502")[1:] == ["503", "503", "503", "503", "502"]


@given(st.lists(st.sampled_from(["", "refused", "503"]), max_size=40))
def test_a_check_fails_after_two_failures_in_a_row_and_never_without(faults):
    found = verdicts(*faults)
    for at in range(1, len(faults)):
        if faults[at - 1] and faults[at]:
            assert found[at]
        elif not found[at - 1]:
            assert not found[at]


class Probe:
    def __init__(self, fault):
        self.fault = fault
        self.is_closed = False

    @property
    def is_waiting(self):
        return self.fault == SILENT

    def poll(self):
        return self.fault != SILENT

    def close(self):
        self.is_closed = True


class Bench:
    def __init__(self, faults, last_resorts=frozenset()):
        self.faults = faults
        self.probes = []
        self.now = 0.0
        self.monitor = ServiceMonitor(self._start)
        self.monitor.handle(m.ServiceChecksWanted("home", tuple(faults), last_resorts), self.now)

    def _start(self, check, must_react):
        self.must_react = must_react
        self.probes.append(Probe(self.faults[check]))
        return self.probes[-1]

    def run(self, seconds):
        """Wakes the monitor only when it asks for that. Returns its last verdicts."""
        end = self.now + seconds
        for _ in range(1000):
            reports, deadline = act_until_settled(self.monitor.act, self.now)
            self.last_resorts = reports[-1].last_resorts if reports else None
            if deadline is None or deadline > end:
                self.now = end
                return reports[-1].faults if reports else None
            self.now = deadline
        raise AssertionError("it spins")


def test_a_silent_program_times_out_and_delays_no_other_check():
    bench = Bench({WIKI: SILENT, DNS: ""})
    assert bench.run(1.9) == {DNS: ""}
    assert bench.run(0.2) == {WIKI: SILENT, DNS: ""}
    assert len(bench.probes) == 6
    assert sum(not probe.is_closed for probe in bench.probes) == 2


def test_a_new_check_waits_for_the_mesh_address_of_the_host():
    bench = Bench({WIKI: NO_ADDRESS})
    assert bench.run(ADDRESS_GRACE) == {}
    assert bench.run(2.0) == {WIKI: NO_ADDRESS}


def test_a_check_keeps_its_state_when_others_come_and_go():
    bench = Bench({WIKI: "", DNS: SILENT})
    bench.run(0.5)
    bench.faults[WIKI] = "refused"
    bench.run(2.0)
    bench.faults[WIKI] = ""
    bench.monitor.handle(m.ServiceChecksWanted("home", (WIKI,)), bench.now)
    assert bench.run(3.0) == {WIKI: RECOVERING}
    assert all(probe.is_closed for probe in bench.probes)


def test_the_checks_end_with_their_mesh():
    bench = Bench({WIKI: SILENT})
    bench.run(0.5)
    for mesh in ("home", "another"):
        bench.monitor.handle(m.MeshStopped(mesh, None), bench.now)
    assert bench.run(5.0) is None
    assert [probe.is_closed for probe in bench.probes] == [True]


@given(st.lists(st.sampled_from(["", SILENT, "503"]), max_size=40))
def test_a_failing_check_is_a_last_resort_if_it_has_only_timed_out_since_it_passed(faults):
    health = ServiceHealth()
    since_it_passed = ["it never has"]
    for second, fault in enumerate(faults):
        health.record(fault, float(second), is_timeout=fault == SILENT)
        since_it_passed = [] if health.verdict == fault == "" else [*since_it_passed, fault]
        assert health.is_last_resort == (bool(health.verdict) and set(since_it_passed) <= {"", SILENT})


def hung():
    bench = Bench({WIKI: ""})
    bench.run(0.5)
    bench.faults[WIKI] = SILENT
    assert bench.run(3.0) == {WIKI: SILENT}
    assert bench.last_resorts == {WIKI}
    return bench


def answer_late(bench, fault):
    next(probe for probe in bench.probes if not probe.is_closed).fault = fault
    bench.run(0.2)


def test_a_last_resort_is_healthy_again_after_ten_seconds_of_success():
    bench = hung()
    bench.faults[WIKI] = ""
    assert (bench.run(5.0), bench.last_resorts) == ({WIKI: RECOVERING}, {WIKI})
    assert (bench.run(7.0), bench.last_resorts) == ({WIKI: ""}, set())


def test_a_late_error_withdraws_and_late_successes_end_that_after_ten_seconds():
    bench = hung()
    answer_late(bench, "503")
    for _ in range(4):
        bench.run(2.0)
        answer_late(bench, "")
        assert bench.last_resorts == set()
    bench.run(2.0)
    answer_late(bench, "")
    assert bench.last_resorts == {WIKI}


def test_only_a_server_that_has_reacted_before_has_to_react():
    bench = Bench({WIKI: "refused"})
    bench.run(3.0)
    assert not bench.must_react
    assert hung().must_react


def test_a_hung_server_stays_a_last_resort_after_a_restart_of_the_daemon():
    bench = Bench({WIKI: SILENT}, frozenset({WIKI.address}))
    bench.run(30.0)
    assert bench.must_react
    assert bench.last_resorts == {WIKI}


@pytest.mark.parametrize(("fault", "verdict"), [("", ""), ("503", "503"), (SILENT, NOT_CHECKED)])
def test_after_a_suspend_a_provider_is_a_last_resort_until_the_next_result(fault, verdict):
    bench = Bench({WIKI: ""})
    assert bench.run(5.5) == {WIKI: ""}
    bench.faults[WIKI] = fault
    bench.monitor.handle(m.SleptOrMoved(has_slept=True, has_moved=False), bench.now)
    assert bench.run(0.2) == {WIKI: verdict}
    assert bench.last_resorts == ({WIKI} if fault == SILENT else set())
