"""Raises an alarm if one member keeps reporting this node dead: their link is lossy, or the member is malicious.

All members forward reports, so only the first sender of each is counted. The alarm only informs the user.
"""

from collections import Counter, deque
from math import inf

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.membership.members import Members
from smeg.problems.members import FALSE_FAILURE_REPORTS

FALSE_REPORTS = 20
REPORT_WINDOW = 600.0
"""The alarm is raised for `FALSE_REPORTS` reports from one member within `REPORT_WINDOW` seconds."""
MAX_REPORTS = 256
SUPPRESS_SECONDS = 30.0
"""Seconds after this node was away, in which the reports about that absence reach it."""


class FalseDeathAlarm:
    """A sliding window of the reports that this node is dead. `culprit` is the member that has sent too many."""

    __slots__ = ("_reports", "_suppressed_until", "culprit", "problem")

    def __init__(self) -> None:
        self._reports: deque[tuple[float, bytes, NodeKey]] = deque(maxlen=MAX_REPORTS)  # Time, report, sender.
        self._suppressed_until = -inf
        self.culprit: NodeKey | None = None
        self.problem: Problem | None = None

    def suppress(self, now: float) -> None:
        """Ignore reports for a while: this node has slept, changed networks or lost its link, so they may be true."""
        self._suppressed_until = now + SUPPRESS_SECONDS

    def count(self, sender: NodeKey, report: bytes, now: float) -> None:
        if now < self._suppressed_until:
            return
        is_new = all(report != known for _, known, _ in self._reports)
        if is_new:
            self._reports.append((now, report, sender))

    def update(self, members: Members, now: float) -> None:
        """Raise or clear the alarm. It lasts until all reports of the culprit have expired."""
        while self._reports and self._reports[0][0] < now - REPORT_WINDOW:
            self._reports.popleft()
        if self.culprit is None and len(self._reports) < FALSE_REPORTS:
            return

        counts = Counter(sender for _, _, sender in self._reports)
        if self.culprit in counts:
            return
        self.culprit = None
        for sender, count in counts.most_common(1):
            if count >= FALSE_REPORTS:
                self.culprit = sender

        member = members.get(self.culprit) if self.culprit is not None else None
        if member is None:
            self.problem = None
            return
        message = f"{member.record.name} {node_id(member.key)[:12]} keeps telling the others that this node is dead"
        self.problem = FALSE_FAILURE_REPORTS.problem(message)
