"""Turns probe results into the health of the networks that this node advertises, with hysteresis.

A network counts as down soon after probes fail, because an exit node without an uplink blackholes its share of all
traffic. It counts as up again only after a while, so that a flapping uplink does not move traffic back and forth.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

PROBE_INTERVAL = 2.0
TIMEOUT = 1.5
"""The timeout of a probe. All times are in seconds."""
POLL_EVERY = 0.1
"""The time between two polls of a running probe."""
FAILURE_THRESHOLD = 2
"""The number of consecutive failures after which a network counts as down."""
RECOVERED_AFTER = 10.0
"""How long all probes have to succeed before a network counts as up again. The very first probe counts at once."""


class HealthCheck:
    """Whether one target is `reached`: down after `failure_threshold` failures, and up after `RECOVERED_AFTER`."""

    def __init__(self, failure_threshold: int = FAILURE_THRESHOLD, reached: bool | None = None) -> None:
        self.reached = reached
        """None until the first probe has ended, unless a value is assumed from the start."""
        self._failure_threshold = failure_threshold
        self._failures = 0
        self._succeeding_since: float | None = None

    def record(self, reached: bool, now: float) -> bool:
        """Count the result of a probe. Returns whether `self.reached` has changed."""
        before = self.reached
        if reached:
            self._failures = 0
            if self._succeeding_since is None:
                self._succeeding_since = now
            if before is None or now - self._succeeding_since >= RECOVERED_AFTER:
                self.reached = True
        else:
            self._failures += 1
            self._succeeding_since = None
            if before is None or self._failures >= self._failure_threshold:
                self.reached = False
        return self.reached is not before


class OfferedNetworks:
    """Checks whether the host still has routes to the subnets that this node advertises.

    A subnet router often has a default route, too, which leads elsewhere. So each route gets a score for how direct it
    is (0: no route), and a subnet counts as lost while its score is below the best that it has ever had."""

    def __init__(self, networks: Iterable[IPv6Network]) -> None:
        self._checks = {network: HealthCheck() for network in networks}
        self._best = dict.fromkeys(self._checks, 1)

    @property
    def lost(self) -> frozenset[IPv6Network]:
        return frozenset(network for network, check in self._checks.items() if check.reached is False)

    def record(self, scores: Mapping[IPv6Network, tuple[int, int]], now: float) -> bool:
        """`scores` has two scores for each subnet: the current one, and the one that it would have with all links up.
        Returns whether `lost` may have changed."""
        changed = False
        for network, check in self._checks.items():
            score, best_possible = scores.get(network, (0, 0))
            self._best[network] = max(self._best[network], best_possible)
            is_reached = score >= self._best[network]
            changed |= check.record(is_reached, now)
        return changed
