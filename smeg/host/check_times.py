"""Decides when the host is checked against its plan again. All times are in monotonic seconds."""

from __future__ import annotations

from math import inf

from smeg.host.ipv6_rules import OWN_RULE
from smeg.host.outcome import Outcome

CHECK_EVERY = 30.0
MINIMAL_CHECK_SECONDS = 120.0
"""Instead of `CHECK_EVERY` on a host that has only its tunnels: no IPv4, shares, exits or rules."""
RETRY_AFTER = 5.0
"""Seconds until the next check, if something could not be set up."""
PAUSE_FACTOR = 20.0
"""The pause after a check for the changes of other programs, as a multiple of the time that it took. They may change
the host all the time."""
LONGEST_PAUSE = 1.0
"""In seconds. The pause is longer only if two checks in a row take more than a quarter of this."""


class CheckTimes:
    def __init__(self) -> None:
        self.next: float | None = None
        """None while no check is planned."""
        self._paused_until = 0.0
        self._last_cost = inf
        """The seconds that the last check took."""

    def check_by(self, time: float) -> None:
        self.next = time if self.next is None else min(self.next, time)

    def check_after_pause(self, time: float) -> None:
        """Like `check_by`, for a reason that can come up all the time."""
        self.check_by(max(time, self._paused_until))

    def checked(self, began: float, ended: float, interval: float) -> None:
        """A check that came before its planned time does not replace the planned check."""
        # A single slow check says nothing about the next check, because the host may have stood still during it.
        cost, self._last_cost = min(self._last_cost, ended - began), ended - began
        self._paused_until = ended + min(PAUSE_FACTOR * cost, max(LONGEST_PAUSE, 4 * cost))
        if self.next is not None and self.next <= began:
            self.next = None
        self.check_by(ended + interval)


def interval_after(outcome: Outcome, has_rules: bool) -> float:
    """The seconds until the next check, unless something changes."""
    if outcome.applied.is_worth_retrying:
        return RETRY_AFTER
    plan = outcome.plan
    routing_rules = [rule for rule in plan.rules if rule.priority != OWN_RULE]
    is_plain = not (plan.has_kill_switch or plan.routes or routing_rules or plan.sysctls or plan.openings or has_rules)
    return MINIMAL_CHECK_SECONDS if is_plain else CHECK_EVERY
