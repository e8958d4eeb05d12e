"""Detects that none of this host's DNS servers works, from the queries that it forwards as an exit node or for devices.

Failed queries alone may be the fault of their domains. So after a few failures the servers are probed with two earlier
queries: the last that succeeded (the *control query*), and the last that failed. The probes also detect the recovery,
even if the users have failed over to another exit node. Times are monotonic seconds.
"""

import dns.message
from dns.rdatatype import RdataType

from smeg.util.schedule import Schedule

MIN_FAILING_SECONDS = 10.0
"""Queries have to fail for this long, without any success in between."""
MIN_FAILURES = 3
MIN_FAILED_NAMES = 10
"""Before the first success, the probe queries the root zone. Some working servers refuse that, so a refusal counts only
if this many different names have failed, too."""
PROBE_INTERVAL_SECONDS = 5.0


class UpstreamHealth:
    def __init__(self) -> None:
        self.is_down = False
        self._failures = 0
        self._failing_since = self._probe_at = 0.0
        self._root_query = dns.message.make_query(".", RdataType.NS)
        self._control_query: dns.message.Message = self._root_query
        """The last query that succeeded. The root query until one has."""
        self._last_failure: dns.message.Message = self._root_query
        self._failed_names: set[str] = set()

    def reset(self) -> None:
        self.is_down = False
        self._failures = 0
        self._failed_names = set()

    def record(
        self, query: dns.message.Message, is_resolved: bool, asked_at: float, now: float, is_refused: bool = False
    ) -> None:
        """Count the result of a forwarded query or a probe. Only a failed control query can set `is_down`."""
        if is_resolved:
            self.reset()
            self._control_query = query
            return
        if not self._failures:
            self._failing_since = asked_at
        self._failures += 1
        if query is not self._control_query:
            self._last_failure = query
            if len(self._failed_names) < MIN_FAILED_NAMES:
                self._failed_names.update(str(question.name) for question in query.question)
        elif self._failures > MIN_FAILURES and now - self._failing_since >= MIN_FAILING_SECONDS:
            may_only_refuse_root = is_refused and query is self._root_query
            if not may_only_refuse_root or len(self._failed_names) >= MIN_FAILED_NAMES:
                self.is_down = True

    def take_due_probes(self, schedule: Schedule) -> list[dns.message.Message]:
        """Reschedule and return the probes to send now. Their results have to be passed to `record`, too."""
        if self._failures < MIN_FAILURES or not schedule.is_due(self._probe_at):
            return []
        self._probe_at = schedule.now + PROBE_INTERVAL_SECONDS
        return [self._control_query, self._last_failure]
