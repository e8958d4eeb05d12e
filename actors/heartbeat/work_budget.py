"""Limits the work that failures cause with a token bucket, so that an overload cannot feed itself.

The bucket is not refilled while this node lags behind with its work (`LagMonitor.working_time`), so an overloaded node
does less. One unit is about the work of sending one small message.
"""

from enum import IntEnum

from actors.heartbeat.lag import LagMonitor
from smeg.util.rate_limits import TokenBucket

UNITS_PER_SECOND = 4000.0
BURST = 2000.0
RESERVE = BURST / 2
"""Units that only essential work may use."""


class Cost(IntEnum):
    """The units for each kind of work, including the handling of its replies."""

    PING = 2
    HISTORY = 20
    """Sending a member the answers to all remembered rounds of the roll call, the mesh-wide liveness check."""
    REPAIR = 40
    """An anti-entropy exchange with a member whose digest of the documents or of the failures differs."""
    HOST_PROBE = 50
    """An ICMP ping through the tunnel to a member's host. A `PING` is a gossip message to its daemon."""


class WorkBudget:
    """The token bucket that the pings, replies and repairs of one mesh share."""

    def __init__(self, lag_monitor: LagMonitor) -> None:
        self._lag_monitor = lag_monitor
        self._units = TokenBucket(UNITS_PER_SECOND, BURST)

    def try_spend(self, units: float, now: float, *, is_essential: bool) -> bool:
        """Take the units if there are enough. Pings and all work for peers are essential. Other work can be skipped,
        because a later heartbeat triggers it again."""
        time = self._lag_monitor.working_time(now)
        must_remain = 0.0 if is_essential else RESERVE
        if not self._units.has(time, units + must_remain):
            return False
        return self._units.take(time, units)

    def is_used_up(self, now: float) -> bool:
        return not self._units.has(self._lag_monitor.working_time(now), Cost.PING)
