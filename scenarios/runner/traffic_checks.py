"""Evaluates the checks that measure something: the outages, loss and latency of `traffic`, and changes of relay."""

from collections import Counter
from dataclasses import dataclass
from math import inf
from statistics import median

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.host_chooser import HostChooser
from scenarios.runner.testbed import Testbed
from scenarios.runner.traffic import Window
from scenarios.script import expectations as e

TOO_LITTLE_TRAFFIC = "these hosts have not had traffic for long enough"
Measured = e.Outage | e.ShownPathWorks | e.PacketLoss | e.Latency | e.RelayChanges


@dataclass(frozen=True, slots=True)
class Measurement:
    holds: bool
    what: str
    """The worst value, and whose it is."""


class TrafficChecks:
    """Counts each client's changes of relay, and times the outages during which a daemon still showed a path."""

    def __init__(self, truth: GroundTruth, testbed: Testbed, chooser: HostChooser, patience: float) -> None:
        self._truth = truth
        self._testbed = testbed
        self._chooser = chooser
        self._patience = patience
        self._relays: dict[str, str] = {}
        self._changes: Counter[str] = Counter()
        self._admitted_at: dict[tuple[str, str], float] = {}
        """By pair: when the sender last showed no path during an outage, or could show nothing."""
        self._longest_unnoticed = (0.0, "no outage went unnoticed")

    def sample_paths(self) -> None:
        now = self._testbed.now
        for (sender, to), silent_since in self._testbed.traffic.silent_pairs().items():
            shown = self._testbed.path(sender, to) if self._truth.running(sender) else "none"
            if shown == "none":
                self._admitted_at[sender, to] = now
                continue
            since = max(silent_since, self._admitted_at.get((sender, to), 0.0))
            if now - since > self._longest_unnoticed[0]:
                outage = f"had no answer from {to} for {now - since:.1f} s from {since:.1f} s on"
                self._longest_unnoticed = (now - since, f"{sender} {outage}, and showed the path {shown}")

    def sample_relays(self) -> None:
        for host, group in self._truth.groups.items():
            relay = self._testbed.relay(host) if group.role == "client" else None
            if relay is None:
                continue
            if host in self._relays and self._relays[host] != relay:
                self._changes[host] += 1
            self._relays[host] = relay

    def measure(self, check: Measured, since: float = 0.0) -> Measurement:
        """Loss and latency are measured only with packets that were sent after `since`."""
        if isinstance(check, e.Outage | e.ShownPathWorks):
            is_any_outage = isinstance(check, e.Outage)
            seconds, what = self._testbed.traffic.longest_outage() if is_any_outage else self._longest_unnoticed
            return Measurement(seconds <= check.longest * self._patience, what)
        if isinstance(check, e.RelayChanges):
            return self._relay_changes(check)
        return self._loss_or_latency(check, since)

    def _loss_or_latency(self, check: e.PacketLoss | e.Latency, since: float) -> Measurement:
        senders = set(self._chooser.stable_hosts(check.hosts))
        receivers = set(self._chooser.stable_hosts(check.to))
        windows = self._testbed.traffic.windows(check.during, since)
        chosen = [window for window in windows if window.sender in senders and window.receiver in receivers]
        if not chosen or not all(window.sent for window in chosen):
            return Measurement(False, TOO_LITTLE_TRAFFIC)

        if isinstance(check, e.PacketLoss):
            worst = max(chosen, key=_loss)
            what = f"{worst.sender} to {worst.receiver} lost {_loss(worst) * 100:.0f} % of {worst.sent} packets"
            return Measurement(_loss(worst) <= check.at_most, what)

        worst = max(chosen, key=_latency)
        result = f"took {_latency(worst) * 1000:.0f} ms" if worst.round_trips else "got no answer"
        return Measurement(_latency(worst) <= check.at_most, f"{worst.sender} to {worst.receiver} {result}")

    def _relay_changes(self, check: e.RelayChanges) -> Measurement:
        self.sample_relays()
        worst = max(self._chooser.stable_hosts(check.hosts), key=self._changes.__getitem__, default="")
        changes = self._changes[worst]
        if not changes:
            return Measurement(True, "no relay has changed")
        how_often = "once" if changes == 1 else f"{changes} times"
        return Measurement(changes <= check.at_most, f"{worst} has changed its relay {how_often}")


def _loss(window: Window) -> float:
    return (window.sent - len(window.round_trips)) / window.sent


def _latency(window: Window) -> float:
    return median(window.round_trips) if window.round_trips else inf
