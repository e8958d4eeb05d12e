"""Decides how long an evicted node keeps a mesh *dormant*: on disk but without tunnels, in case the eviction is undone.

The eviction's own date is its signer's word, so only this node's clock counts. That clock may be wrong after a boot, so
it is read only after a full hour of running.
"""

from msgspec import Struct

from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.problems.clock_check import EARLIEST_PLAUSIBLE_TIME

HOUR = 3600
DORMANT_SECONDS = JOURNAL_SECONDS
"""As far back as an undo can reach."""


class Dormancy(Struct, frozen=True):
    since: int
    """When this node learned of its eviction, in seconds since 1970."""
    hours: int = 0
    """How long daemons have run since. This ends the dormancy even if the clock stays behind."""

    @property
    def until(self) -> int:
        return self.since + DORMANT_SECONDS

    def an_hour_later(self, wall: int) -> Dormancy | None:
        """Count an hour for which the daemon has run. None if the dormancy is over."""
        hours = self.hours + 1
        since = self.since
        if hours == 1 or since < EARLIEST_PLAUSIBLE_TIME:
            # The clock may have been behind at the eviction, and setting it must not end the dormancy.
            since = max(since, wall - hours * HOUR)
        later = Dormancy(since, hours)
        is_over = wall >= later.until or hours * HOUR >= DORMANT_SECONDS
        return None if is_over else later
