"""Records when daemons think each other dead or alive, for the checks and for the record of a run."""

from __future__ import annotations

from collections import Counter
from typing import Any

from scenarios.runner.ground_truth import GroundTruth
from scenarios.runner.testbed import Testbed

MAX_CHANGES = 200_000
"""Names in the record of changes. Later ones are only counted."""
MAX_NOTES = 1000


class Observations:
    """Implements `Observer` of `scenarios/runner/testbed.py`."""

    def __init__(self, truth: GroundTruth, stage: Testbed) -> None:
        self._truth = truth
        self._stage = stage
        self.false_deaths: list[tuple[str, str]] = []
        """The mesh, and a description."""
        self.loops: list[tuple[float, tuple[str, ...]]] = []
        self.changes: list[tuple[float, str, str, tuple[str, ...], tuple[str, ...]]] = []
        """The time, the host, the mesh, the members that the host thinks dead from now on, and those that it thinks
        alive."""
        self.left_out = 0
        """The number of names beyond `MAX_CHANGES`."""
        self.notes: list[tuple[float, str, str]] = []
        self.note_counts: Counter[str] = Counter()
        self.problems: set[tuple[str, str]] = set()
        """The notes as pairs of host and text."""
        self._names = 0

    def report_liveness(
        self, host: str, mesh: str, gone: tuple[str, ...], back: tuple[str, ...], pruned: tuple[str, ...]
    ) -> None:
        now = self._stage.now
        if now < 0:
            return
        # Only pruning counts as a false death, because a client may think a silent peer down. A host that is no longer
        # a member receives nothing, so it may prune anybody.
        if host in self._truth.members[mesh]:
            for subject in pruned:
                if not self._truth.may_seem_dead(subject, host, now):
                    self.false_deaths.append((mesh, f"{host} thought {subject} dead at {now:.2f} s in {mesh}"))
        self._names += len(gone) + len(back)
        if not gone and not back:
            return
        if self._names > MAX_CHANGES:
            self.left_out += len(gone) + len(back)
        else:
            self.changes.append((round(now, 6), host, mesh, gone, back))

    def report_loop(self, path: tuple[str, ...]) -> None:
        if self._stage.now >= 0:
            self.loops.append((self._stage.now, path))

    def noticed(self, host: str, what: str) -> None:
        self.note_counts[what] += 1
        if len(self.problems) < MAX_CHANGES:
            self.problems.add((host, what))
        if len(self.notes) < MAX_NOTES:
            # Notes from before the meshes were idle get the time 0.
            self.notes.append((round(max(0.0, self._stage.now), 6), host, what))

    def record(self) -> dict[str, Any]:
        return {
            "changes": self.changes,
            "left_out": self.left_out,
            "false_deaths": [text for _, text in self.false_deaths[:MAX_NOTES]],
            "circles": [[round(at, 6), *path] for at, path in self.loops[:MAX_NOTES]],
            "notes": self.notes,
            "noticed": dict(sorted(self.note_counts.items())),
        }
