"""Schedules the *checks*, which reconcile the host with its desired state. All times are monotonic seconds."""

from math import inf

from actors.host.ipv6_rules import OWN_ADDRESS_RULE
from actors.host.outcome import Outcome

CHECK_EVERY = 30.0
TUNNELS_ONLY_CHECK_EVERY = 120.0
"""Replaces `CHECK_EVERY` on a host with only tunnels: no shared subnets, exit nodes or access rules. Netlink reports
the loss of a route or an address, so those of IPv4 need no quicker timer."""
RETRY_AFTER = 5.0
"""Seconds until the next check, if something could not be set up."""
PAUSE_FACTOR = 20.0
"""The pause after a check, as a multiple of its duration. It rate limits the checks that foreign changes trigger."""
PAUSE_CAP = 1.0
MIN_PAUSE_FACTOR = 4
"""The pause is cut to `PAUSE_CAP` seconds, but never to less than `MIN_PAUSE_FACTOR` times the check's duration."""


class CheckTimes:
    """The timer of the next check, with a rate limit for the checks that others trigger."""

    def __init__(self) -> None:
        self.next_at: float | None = None
        """None while no check is planned."""
        self._paused_until = 0.0
        self._last_duration = inf

    def check_by(self, time: float) -> None:
        self.next_at = time if self.next_at is None else min(self.next_at, time)

    def check_after_pause(self, time: float) -> None:
        """Like `check_by`, but rate limited (`PAUSE_FACTOR`)."""
        self.check_by(max(time, self._paused_until))

    def record_check(self, began: float, ended: float, interval: float) -> None:
        """Record a finished check. An early check does not cancel the scheduled one."""
        # Use the faster of the last two checks, because the host may have been frozen during one.
        duration = min(self._last_duration, ended - began)
        self._last_duration = ended - began
        cap = max(PAUSE_CAP, MIN_PAUSE_FACTOR * duration)
        self._paused_until = ended + min(PAUSE_FACTOR * duration, cap)

        if self.next_at is not None and self.next_at <= began:
            self.next_at = None
        self.check_by(ended + interval)


def interval_after(outcome: Outcome, has_rules: bool) -> float:
    """The seconds until the next check, unless something changes. `has_rules` says that a mesh has an ACL."""
    if outcome.applied.is_worth_retrying:
        return RETRY_AFTER
    plan = outcome.plan
    has_routing = any(rule.priority != OWN_ADDRESS_RULE for rule in plan.rules)
    has_firewall_rules = plan.has_kill_switch or has_rules or bool(plan.openings)  # Accept rules in other firewalls.
    has_only_tunnels = not (has_routing or has_firewall_rules or plan.sysctls)
    return TUNNELS_ONLY_CHECK_EVERY if has_only_tunnels else CHECK_EVERY
