"""Runs the health checks of what this node advertises. The routing table withdraws the advertisements that fail.

The uplink is checked by TCP connections to the targets of `exitProbe`, and an advertised network by looking for a route
to it. `smeg.model.routes.probing` debounces the results. `ServiceMonitor` runs the checks of service addresses.
"""

from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Network

from actors.prober.edges.service_probe import ServiceProbe
from actors.prober.mailbox import Inbox, Outbox
from actors.prober.service_monitor import ServiceMonitor
from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from smeg import messages as m
from smeg.config.values import HostPort
from smeg.edges.netlink.host_routes import read_route_coverage
from smeg.edges.underlay.tcp_probe import TcpProbe
from smeg.errors import Problem
from smeg.model.routes.probing import POLL_EVERY, PROBE_INTERVAL, TIMEOUT, HealthCheck, OfferedNetworks
from smeg.model.routes.problems import NO_TARGET_ANSWERS, networks_lost
from smeg.util.schedule import Schedule

PAUSE_FACTOR = 50.0
"""The pause between two dumps of the host's routes, as a multiple of a dump's duration. A router may have a million."""


class ProberActor(Actor[Inbox, Outbox]):
    kind = ActorKind.PROBER

    def __init__(self, runtime: Runtime, targets: tuple[HostPort, ...], networks: Iterable[IPv6Network] = ()) -> None:
        super().__init__(runtime)

        # The check of the uplink.
        self._targets = targets
        self._uplink_health = HealthCheck()
        self._probe: TcpProbe | None = None
        self._probe_at = 0.0 if targets else None
        self._timeout_at = 0.0

        # The check of the routes to the advertised networks.
        self._networks = frozenset(networks)
        self._network_health = OfferedNetworks(self._networks)
        self._check_at = 0.0 if self._networks else None
        self._last_dump_seconds = 0.0

        # The checks of service addresses.
        self._services = ServiceMonitor(ServiceProbe)
        self._logged_faults: dict[str, Mapping[m.ServiceCheck, str]] = {}

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        self._services.handle(message, now)
        return []

    def problems(self) -> Iterator[Problem]:
        if self._uplink_health.reached is False:  # None means that it is not known yet.
            yield NO_TARGET_ANSWERS
        if lost := self._network_health.lost:
            yield networks_lost(lost)

    def close(self) -> None:
        self._services.close()
        if self._probe is not None:
            self._probe.close()

    def act(self, schedule: Schedule) -> list[Outbox]:
        now = schedule.now
        out = self._check_routes(now) if schedule.is_due(self._check_at) else []

        if self._probe is not None and (self._probe.poll() or schedule.is_due(self._timeout_at)):
            out += self._end_probe(self._probe, now)
        if self._probe is not None:
            schedule.wake_at(now + POLL_EVERY)
        elif schedule.is_due(self._probe_at):
            self._probe = TcpProbe.start(self._targets)
            self._probe_at = now + PROBE_INTERVAL
            self._timeout_at = now + TIMEOUT

        for report in self._services.act(schedule):
            self._log_changes(report)
            out.append(report)
        return out

    def _log_changes(self, report: m.ServicesChecked) -> None:
        before = self._logged_faults.get(report.mesh, {})
        self._logged_faults[report.mesh] = report.faults
        for check, fault in report.faults.items():
            if fault == before.get(check):
                continue
            if check in report.last_resorts:
                self.runtime.log("warning", "this node is only a last resort", service=check.host, reason=fault)
            elif fault:
                self.runtime.log("warning", "this node does not serve a service", service=check.host, reason=fault)
            else:
                self.runtime.log("info", "a service passes its check", service=check.host)

    def _check_routes(self, now: float) -> list[Outbox]:
        before = self._network_health.lost
        changed = self._network_health.record(read_route_coverage(self._networks), now)
        # Use the faster of the last two dumps, because the host may have been suspended during one.
        seconds = self.runtime.now() - now
        pause = PAUSE_FACTOR * min(seconds, self._last_dump_seconds)
        self._check_at = now + max(PROBE_INTERVAL, pause)
        self._last_dump_seconds = seconds
        if not changed:
            return []
        lost = self._network_health.lost
        if lost != before:
            unrouted = " ".join(map(str, sorted(lost))) or "none"
            self.runtime.log("warning" if lost else "info", "networks without a route", networks=unrouted)
        return [m.NetworksLost(lost)]

    def _end_probe(self, probe: TcpProbe, now: float) -> list[Outbox]:
        probe.close()
        self._probe = None
        if not self._uplink_health.record(probe.reached, now):
            return []
        reached = self._uplink_health.reached is True
        self.runtime.log("info" if reached else "warning", "uplink", reached=reached)
        return [m.UplinkChanged(reached)]
