"""Decides from single attempts whether this node still reaches the networks that it advertises.

A network is given up soon after attempts fail. Otherwise an exit without an uplink would lose its share of all traffic.
It is advertised again only after a while, so that an unstable uplink does not move all traffic back and forth.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

PROBE_INTERVAL = 2.0
"""Seconds between two attempts."""
TIMEOUT = 1.5
"""Seconds that an attempt may take."""
LOST_AFTER = 2
"""Failed attempts in a row after which the network counts as lost."""
RECOVERED_AFTER = 10.0
"""Seconds in which every attempt has to succeed before the network counts as reached again. The very first attempt
counts at once."""


class HealthCheck:
    """Whether one destination counts as reached, by the results of the latest attempts."""

    def __init__(self) -> None:
        self.reached: bool | None = None
        """None until the first attempt has ended."""
        self._failures = 0
        self._good_since: float | None = None

    def record(self, reached: bool, now: float) -> bool:
        """Count the result of an attempt. Returns whether `reached` has changed."""
        before = self.reached
        if reached:
            self._failures = 0
            self._good_since = now if self._good_since is None else self._good_since
            if before is None or now - self._good_since >= RECOVERED_AFTER:
                self.reached = True
        else:
            self._failures += 1
            self._good_since = None
            if before is None or self._failures >= LOST_AFTER:
                self.reached = False
        return self.reached is not before


class OfferedNetworks:
    """The networks that a node advertises, and whether its host has routes to them.

    The router of an office often has a default route, too, which leads elsewhere. So a network counts as lost if it is
    reached less directly than ever before. A number says how directly it is reached, and 0 means not at all.
    """

    def __init__(self, networks: Iterable[IPv6Network]) -> None:
        self._probings = {network: HealthCheck() for network in networks}
        self._best = dict.fromkeys(self._probings, 1)

    @property
    def lost(self) -> frozenset[IPv6Network]:
        return frozenset(network for network, probing in self._probings.items() if probing.reached is False)

    def record(self, reaches: Mapping[IPv6Network, tuple[int, int]], now: float) -> bool:
        """Count the results of a check. `reaches` has two numbers for each network: how directly it is reached now, and
        how directly it would be if all links were connected. Returns whether the result for any network has changed."""
        changed = False
        for network, probing in self._probings.items():
            reach, possible = reaches.get(network, (0, 0))
            self._best[network] = max(self._best[network], possible)
            if probing.record(reach >= self._best[network], now):
                changed = True
        return changed
