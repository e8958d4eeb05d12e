"""Decides when the other members have this node's changes."""

from __future__ import annotations

from smeg.commands.meshes import Convergence

CONVERGE_INTERVAL_SECONDS = 0.25
STABLE_ANSWERS = 4
"""The number of equal results in a row that are required. A change that was just made may not show in the first one."""


class ConvergenceCheck:
    """Decides from consecutive answers of `converge` whether the members agree."""

    def __init__(self) -> None:
        self._equal_answers = 0
        self._digest: str | None = None

    def record_answer(self, answer: Convergence) -> bool:
        """Count the next answer. Returns whether the members have agreed on one digest for `STABLE_ANSWERS`."""
        if answer.get("converged") is not True:
            self._equal_answers = 0
        elif answer.get("digest") == self._digest:
            self._equal_answers += 1
        else:
            self._equal_answers = 1
        self._digest = answer.get("digest")
        return self._equal_answers >= STABLE_ANSWERS
