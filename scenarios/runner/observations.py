"""Logs the liveness changes, routing loops and problems that daemons report, for the checks and the run's record."""

from collections import Counter
from typing import Any

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.testbed import Testbed

MAX_CHANGES = 200_000
"""The limit on member names in `changes`, and on entries in `problems`."""
MAX_NOTES = 1000


class Observations:
    """Implements `testbed.Observer`. Liveness changes and loops during setup (negative times) are ignored."""

    def __init__(self, truth: GroundTruth, testbed: Testbed) -> None:
        self._truth = truth
        self._testbed = testbed
        self.false_deaths: list[tuple[str, str]] = []
        """The failure detector's false positives, as (mesh, description)."""
        self.loops: list[tuple[float, tuple[str, ...]]] = []
        self.changes: list[tuple[float, str, str, tuple[str, ...], tuple[str, ...]]] = []
        """Each is (time, observing host, mesh, members now considered dead, members now considered alive)."""
        self.left_out = 0
        """The number of names that were omitted from `changes` because of `MAX_CHANGES`."""
        self.notes: list[tuple[float, str, str]] = []
        """The first reported problems, as (time, host, problem code or text)."""
        self.note_counts: Counter[str] = Counter()
        self.problems: set[tuple[str, str]] = set()
        """The distinct pairs of host and problem."""
        self._name_count = 0

    def report_liveness(
        self, host: str, mesh: str, gone: tuple[str, ...], back: tuple[str, ...], pruned: tuple[str, ...]
    ) -> None:
        now = self._testbed.now
        if now < 0:
            return
        # Only pruning counts as a false positive, because a client may consider a silent peer down. A former member
        # receives nothing, so it may prune anybody.
        if host in self._truth.members[mesh]:
            for subject in pruned:
                if not self._truth.may_seem_dead(subject, host, now):
                    self.false_deaths.append((mesh, f"{host} thought {subject} dead at {now:.2f} s in {mesh}"))
        self._name_count += len(gone) + len(back)
        if not gone and not back:
            return
        if self._name_count > MAX_CHANGES:
            self.left_out += len(gone) + len(back)
        else:
            self.changes.append((round(now, 6), host, mesh, gone, back))

    def report_loop(self, path: tuple[str, ...]) -> None:
        if self._testbed.now >= 0:
            self.loops.append((self._testbed.now, path))

    def report_problem(self, host: str, what: str) -> None:
        self.note_counts[what] += 1
        if len(self.problems) < MAX_CHANGES:
            self.problems.add((host, what))
        if len(self.notes) < MAX_NOTES:
            # Problems during setup get the time 0.
            self.notes.append((round(max(0.0, self._testbed.now), 6), host, what))

    def record(self) -> dict[str, Any]:
        """The observations as JSON for the run's record. `circles` are routing loops."""
        return {
            "changes": self.changes,
            "left_out": self.left_out,
            "false_deaths": [text for _, text in self.false_deaths[:MAX_NOTES]],
            "circles": [[round(at, 6), *path] for at, path in self.loops[:MAX_NOTES]],
            "notes": self.notes,
            "noticed": dict(sorted(self.note_counts.items())),
        }
