"""Schedules the health checks of the service addresses that this node provides, and turns their results into verdicts.

A check passes from its first success on. `FAILURE_THRESHOLD` failures in a row fail it, and then it has to succeed for
`RECOVERED_AFTER` seconds. The caller supplies the probes, so this does no I/O.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Protocol

from smeg import messages as m
from smeg.model.routes.probing import FAILURE_THRESHOLD, POLL_EVERY, RECOVERED_AFTER, HealthCheck
from smeg.util.core import Message
from smeg.util.schedule import Schedule

CHECK_INTERVAL = 1.0
CHECK_TIMEOUT = 1.0
ADDRESS_GRACE = 15.0
"""Seconds in which a new check waits for the host to get its mesh address. The Host actor may first wait 10 s."""
NO_ADDRESS = "its host lacks its IPv4 address in the mesh"
RECOVERING = f"its check passes again, but has not yet done so for {RECOVERED_AFTER:.0f} s"


class Probe(Protocol):
    """One attempt of a check. No method blocks or raises."""

    fault: str
    """Why the attempt has failed if it ends now, as a clause in which "it" is this node. Empty for a success."""

    def poll(self) -> bool:
        """Returns whether the attempt is over."""

    def close(self) -> None: ...


StartProbe = Callable[[m.ServiceCheck], Probe]


class ServiceHealth:
    """The hysteresis of one check."""

    def __init__(self) -> None:
        self.verdict: str | None = None
        """Why the check fails. Empty if it passes, and None if that is not known yet."""
        self._health: HealthCheck | None = None
        """None until the first success, which counts at once."""
        self._early_failures = 0
        self._last_fault = ""

    def record(self, fault: str, now: float) -> None:
        """Count the result of one attempt, and update `verdict`. `fault` is empty for a success."""
        is_repeated = fault == self._last_fault
        self._last_fault = fault

        if self._health is None and fault:  # The check has never passed.
            self._early_failures += 1
            if self._early_failures < FAILURE_THRESHOLD:
                return
        else:
            self._health = self._health or HealthCheck()
            self._health.record(not fault, now)
            if self._health.reached:
                self.verdict = ""
                return

        # Each new reason is gossiped to all members, so it has to be seen twice.
        if is_repeated or not self.verdict:
            self.verdict = fault or RECOVERING


class _RunningCheck:
    """Starts an attempt of one check every `CHECK_INTERVAL`, one at a time, and passes the results to `health`."""

    def __init__(self, check: m.ServiceCheck, now: float) -> None:
        self._check = check
        self.health = ServiceHealth()
        self._grace_ends = now + ADDRESS_GRACE
        self._probe: Probe | None = None
        self._probe_at = now
        self._timeout_at = now

    def act(self, schedule: Schedule, start_probe: StartProbe) -> None:
        now = schedule.now
        if self._probe is not None and (self._probe.poll() or schedule.is_due(self._timeout_at)):
            fault = self._probe.fault
            self.close()
            awaits_address = fault == NO_ADDRESS and now < self._grace_ends
            if not awaits_address:
                self.health.record(fault, now)

        if self._probe is not None:
            schedule.wake_at(now + POLL_EVERY)
        elif schedule.is_due(self._probe_at):
            self._probe = start_probe(self._check)
            self._probe_at = now + CHECK_INTERVAL
            self._timeout_at = now + CHECK_TIMEOUT

    def close(self) -> None:
        if self._probe is not None:
            self._probe.close()
            self._probe = None


class ServiceMonitor:
    """The part of the Prober actor that answers `ServiceChecksWanted` with `ServicesChecked`."""

    def __init__(self, start_probe: StartProbe) -> None:
        self._start_probe = start_probe
        self._meshes: dict[str, dict[m.ServiceCheck, _RunningCheck]] = {}

    def handle(self, message: Message, now: float) -> None:
        match message:
            case m.ServiceChecksWanted(mesh, checks):
                self._set_checks(mesh, checks, now)
            case m.MeshStopped(mesh):
                self._set_checks(mesh, (), now)
                del self._meshes[mesh]

    def act(self, schedule: Schedule) -> list[m.ServicesChecked]:
        reports = []
        for mesh, checks in self._meshes.items():
            faults = {}
            for check, running in checks.items():
                running.act(schedule, self._start_probe)
                if running.health.verdict is not None:
                    faults[check] = running.health.verdict
            reports.append(m.ServicesChecked(mesh, faults))
        return reports

    def close(self) -> None:
        for checks in self._meshes.values():
            for running in checks.values():
                running.close()

    def _set_checks(self, mesh: str, checks: Collection[m.ServiceCheck], now: float) -> None:
        before = self._meshes.get(mesh, {})
        self._meshes[mesh] = {check: before.get(check) or _RunningCheck(check, now) for check in checks}
        for ended in before.keys() - checks:
            before[ended].close()
