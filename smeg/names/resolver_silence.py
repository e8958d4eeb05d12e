"""Notices from the queries of an exit's users, or of devices, that none of this host's DNS servers resolves names.

Failed queries alone may be the fault of their domains. So after a few failures the servers are tested with two queries
of the users: the last that was resolved, and the last that failed. These tests also show when the servers work again,
although the users have gone to another exit.
"""

from __future__ import annotations

import dns.message
from dns.rdatatype import RdataType

from smeg.schedule import Schedule

SILENT_SECONDS = 10.0
"""Queries have to fail for so long, without any success in between."""
MIN_FAILURES = 3
TEST_SECONDS = 5.0
"""The time between two tests."""


class ResolverSilence:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.is_lasting = False
        self._failures = 0
        self._failing_since = self._test_at = 0.0
        self._resolved: dns.message.Message = dns.message.make_query(".", RdataType.NS)
        self._failed: dns.message.Message = self._resolved

    def record(self, query: dns.message.Message, is_resolved: bool, asked_at: float, now: float) -> None:
        if is_resolved:
            self.is_lasting, self._failures, self._resolved = False, 0, query
            return
        if not self._failures:
            self._failing_since = asked_at
        self._failures += 1
        if query is not self._resolved:
            self._failed = query
        elif self._failures > MIN_FAILURES and now - self._failing_since >= SILENT_SECONDS:
            self.is_lasting = True

    def due_tests(self, schedule: Schedule) -> list[dns.message.Message]:
        """The queries to ask now. Their results have to be recorded, too."""
        if self._failures < MIN_FAILURES or not schedule.is_due(self._test_at):
            return []
        self._test_at = schedule.now + TEST_SECONDS
        return [self._resolved, self._failed]
