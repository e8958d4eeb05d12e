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
MANY_NAMES = 10
"""Before the first success, the test asks for the root zone. Some servers refuse that although they work, so then so
many different names have to fail."""
TEST_SECONDS = 5.0
"""The time between two tests."""


class UpstreamHealth:
    """Times are monotonic seconds."""

    def __init__(self) -> None:
        self.is_lasting = False
        self._failures = 0
        self._failing_since = self._test_at = 0.0
        self._root = dns.message.make_query(".", RdataType.NS)
        self._resolved: dns.message.Message = self._root
        self._failed_names: set[str] = set()
        self._failed: dns.message.Message = self._resolved

    def forget(self) -> None:
        """The failures so far no longer count."""
        self.is_lasting, self._failures, self._failed_names = False, 0, set()

    def record(
        self, query: dns.message.Message, is_resolved: bool, asked_at: float, now: float, is_refused: bool = False
    ) -> None:
        if is_resolved:
            self.forget()
            self._resolved = query
            return
        if not self._failures:
            self._failing_since = asked_at
        self._failures += 1
        if query is not self._resolved:
            self._failed = query
            if len(self._failed_names) < MANY_NAMES:
                self._failed_names.update(str(question.name) for question in query.question)
        elif self._failures > MIN_FAILURES and now - self._failing_since >= SILENT_SECONDS:
            self.is_lasting |= not (is_refused and query is self._root) or len(self._failed_names) >= MANY_NAMES

    def due_tests(self, schedule: Schedule) -> list[dns.message.Message]:
        """The queries to ask now. Their results have to be recorded, too."""
        if self._failures < MIN_FAILURES or not schedule.is_due(self._test_at):
            return []
        self._test_at = schedule.now + TEST_SECONDS
        return [self._resolved, self._failed]
