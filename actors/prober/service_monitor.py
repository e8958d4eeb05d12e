"""Schedules the health checks of the service addresses that this node provides, and turns their results into verdicts.

A check passes from its first success on. `FAILURE_THRESHOLD` failures in a row fail it, and then it has to succeed for
`RECOVERED_AFTER` seconds. If it has gone from success to nothing but timeouts, the provider is a *last resort*: all
providers may be slow at once. So is one whose host was suspended or paused, until the next result. The caller supplies
the probes, so this does no I/O.
"""

from collections.abc import Callable, Collection
from ipaddress import IPv4Address
from math import inf
from typing import Protocol

from actors.prober.mailbox import Inbox
from smeg import messages as m
from smeg.model.routes.probing import FAILURE_THRESHOLD, POLL_EVERY, RECOVERED_AFTER, HealthCheck
from smeg.model.routes.withheld_offers import NOT_CHECKED
from smeg.util.schedule import Schedule

CHECK_INTERVAL = 1.0
CHECK_TIMEOUT = 1.0
LATE_TIMEOUT = 10.0
"""Further seconds for which an attempt may run after its timeout."""
ADDRESS_GRACE = 15.0
"""Seconds in which a new check waits for the host to get its mesh address. The Host actor may first wait 10 s."""
NO_ADDRESS = "its host lacks its IPv4 address in the mesh"
RECOVERING = f"its check passes again, but has not yet done so for {RECOVERED_AFTER:.0f} s"


class Probe(Protocol):
    """One attempt of a check. No method blocks or raises."""

    fault: str
    """Why the attempt has failed if it ends now, as a clause in which "it" is this node. Empty for a success."""
    is_waiting: bool
    """Whether that fault is only that an answer has not come yet."""

    def poll(self) -> bool:
        """Returns whether the attempt is over."""

    def close(self) -> None: ...


StartProbe = Callable[[m.ServiceCheck, bool], Probe]
"""The second argument says whether the server has to react to a connection. Some servers never do."""


class ServiceHealth:
    """The hysteresis of one check. `was_last_resort` is its state before the daemon's restart."""

    def __init__(self, was_last_resort: bool = False) -> None:
        self.verdict: str | None = None
        """Why the check fails. Empty if it passes, and None if that is not known yet."""
        self._health = HealthCheck(reached=False) if was_last_resort else None
        """None until the first success, which counts at once."""
        self._early_failures = 0
        self._last_fault = ""
        self._has_only_timed_out = was_last_resort
        """Whether every failure since the check last passed was a timeout."""
        self._refused_at = -inf

    @property
    def is_last_resort(self) -> bool:
        return bool(self.verdict) and self._has_only_timed_out

    def record(self, fault: str, now: float, is_timeout: bool = False) -> None:
        """Count the result of one attempt, and update `verdict`. `fault` is empty for a success."""
        is_repeated = fault == self._last_fault
        self._last_fault = fault
        was_last_resort = self.is_last_resort
        if fault and not is_timeout:
            self._has_only_timed_out = False
            self._refused_at = now

        if self._health is None and fault:  # The check has never passed.
            self._early_failures += 1
            if self._early_failures < FAILURE_THRESHOLD:
                return
        else:
            self._health = self._health or HealthCheck()
            self._health.record(not fault, now)
            if self._health.reached:
                self.verdict = ""
                self._has_only_timed_out |= not fault
                return

        # Each new reason is gossiped to all members, so it has to be seen twice.
        if is_repeated or not self.verdict or was_last_resort != self.is_last_resort:
            self.verdict = fault or RECOVERING

    def outdate(self) -> None:
        """A success from before an outage proves nothing. The next result counts at once."""
        if self.verdict == "":
            self.verdict = NOT_CHECKED
            self._health = HealthCheck()

    def record_late(self, fault: str, now: float) -> None:
        """Count the result of an attempt that has already counted as a timeout."""
        if fault:
            self.record(fault, now)
        elif now - self._refused_at >= RECOVERED_AFTER:
            self._has_only_timed_out = True


class _RunningCheck:
    """Starts an attempt of one check every `CHECK_INTERVAL`, one at a time, and passes the results to `health`.

    One attempt that has timed out runs on. Otherwise a database that is slow to say "standby" would be a last resort.
    """

    def __init__(self, check: m.ServiceCheck, now: float, was_last_resort: bool) -> None:
        self._check = check
        self.health = ServiceHealth(was_last_resort)
        self._has_reacted = was_last_resort
        self._grace_ends = now + ADDRESS_GRACE
        self._probe: Probe | None = None
        self._probe_at = now
        self._timeout_at = now
        self._late_probe: Probe | None = None
        self._late_until = now

    def act(self, schedule: Schedule, start_probe: StartProbe) -> None:
        now = schedule.now
        if self._late_probe is not None:
            self._poll_late(self._late_probe, schedule)
        if self._probe is not None:
            self._poll(self._probe, schedule)

        if self._probe is None and schedule.is_due(self._probe_at):
            self._probe = start_probe(self._check, self._has_reacted)
            self._probe_at = now + CHECK_INTERVAL
            self._timeout_at = now + CHECK_TIMEOUT
        if self._probe is not None or self._late_probe is not None:
            schedule.wake_at(now + POLL_EVERY)

    def restart(self, now: float) -> None:
        """Check again after an outage. A running attempt may have got its answer before that."""
        self.close()
        self._probe = self._late_probe = None
        self._probe_at = now
        self.health.outdate()

    def close(self) -> None:
        for probe in (self._probe, self._late_probe):
            if probe is not None:
                probe.close()

    def _poll(self, probe: Probe, schedule: Schedule) -> None:
        now = schedule.now
        is_over = probe.poll()
        if not is_over and not schedule.is_due(self._timeout_at):
            return
        self._probe = None
        self._has_reacted |= is_over and not probe.fault
        awaits_address = probe.fault == NO_ADDRESS and now < self._grace_ends
        if not awaits_address:
            self.health.record(probe.fault, now, probe.is_waiting)

        if probe.is_waiting and self._late_probe is None:
            self._late_probe = probe
            self._late_until = now + LATE_TIMEOUT
        else:
            probe.close()

    def _poll_late(self, probe: Probe, schedule: Schedule) -> None:
        probe.poll()
        if not probe.is_waiting:
            self.health.record_late(probe.fault, schedule.now)
        elif not schedule.is_due(self._late_until):
            return
        probe.close()
        self._late_probe = None


class ServiceMonitor:
    """The part of the Prober actor that answers `ServiceChecksWanted` with `ServicesChecked`."""

    def __init__(self, start_probe: StartProbe) -> None:
        self._start_probe = start_probe
        self._meshes: dict[str, dict[m.ServiceCheck, _RunningCheck]] = {}

    def handle(self, message: Inbox, now: float) -> None:
        match message:
            case m.ServiceChecksWanted(mesh, checks, last_resorts):
                self._set_checks(mesh, checks, last_resorts, now)
            case m.MeshStopped(mesh):
                self._set_checks(mesh, (), (), now)
                del self._meshes[mesh]
            case m.SleptOrMoved(has_slept=True):
                for checks_of_mesh in self._meshes.values():
                    for running in checks_of_mesh.values():
                        running.restart(now)

    def act(self, schedule: Schedule) -> list[m.ServicesChecked]:
        reports = []
        for mesh, checks in self._meshes.items():
            faults = {}
            for check, running in checks.items():
                running.act(schedule, self._start_probe)
                if running.health.verdict is not None:
                    faults[check] = running.health.verdict
            last_resorts = frozenset(check for check, running in checks.items() if running.health.is_last_resort)
            reports.append(m.ServicesChecked(mesh, faults, last_resorts))
        return reports

    def close(self) -> None:
        for checks in self._meshes.values():
            for running in checks.values():
                running.close()

    def _set_checks(
        self, mesh: str, checks: Collection[m.ServiceCheck], last_resorts: Collection[IPv4Address], now: float
    ) -> None:
        before = self._meshes.get(mesh, {})
        self._meshes[mesh] = {
            check: before.get(check) or _RunningCheck(check, now, check.address in last_resorts) for check in checks
        }
        for ended in before.keys() - checks:
            before[ended].close()
