"""Schedules the reconciliation of the host with its desired state. All times are monotonic seconds."""

from __future__ import annotations

from math import inf

from smeg.host.ipv6_rules import OWN_ADDRESS_RULE
from smeg.host.outcome import Outcome

CHECK_EVERY = 30.0
MINIMAL_CHECK_SECONDS = 120.0
"""Replaces `CHECK_EVERY` on a host with only tunnels: no IPv4, shared subnets, exit nodes or access rules."""
RETRY_AFTER = 5.0
"""Seconds until the next check, if something could not be set up."""
PAUSE_FACTOR = 20.0
"""The pause after a check, as a multiple of its duration. It rate limits the checks that foreign changes trigger."""
LONGEST_PAUSE = 1.0
"""In seconds. The pause is longer only if two checks in a row take more than a quarter of this."""


class CheckTimes:
    def __init__(self) -> None:
        self.next_at: float | None = None
        """None while no check is planned."""
        self._paused_until = 0.0
        self._last_duration = inf
        """The seconds that the last check took."""

    def check_by(self, time: float) -> None:
        self.next_at = time if self.next_at is None else min(self.next_at, time)

    def check_after_pause(self, time: float) -> None:
        """Like `check_by`, but rate limited (`PAUSE_FACTOR`)."""
        self.check_by(max(time, self._paused_until))

    def record_check(self, began: float, ended: float, interval: float) -> None:
        """Record a finished check. An early check does not cancel the scheduled one."""
        # Use the faster of the last two checks, because the host may have been frozen during one.
        duration, self._last_duration = min(self._last_duration, ended - began), ended - began
        self._paused_until = ended + min(PAUSE_FACTOR * duration, max(LONGEST_PAUSE, 4 * duration))
        if self.next_at is not None and self.next_at <= began:
            self.next_at = None
        self.check_by(ended + interval)


def interval_after(outcome: Outcome, has_rules: bool) -> float:
    """The seconds until the next check, unless something changes."""
    if outcome.applied.is_worth_retrying:
        return RETRY_AFTER
    plan = outcome.plan
    rules = [rule for rule in plan.rules if rule.priority != OWN_ADDRESS_RULE]
    is_minimal = not (plan.has_kill_switch or plan.routes or rules or plan.sysctls or plan.openings or has_rules)
    return MINIMAL_CHECK_SECONDS if is_minimal else CHECK_EVERY
