"""Decides from repeated `converge` requests when the other members have received this node's changes."""

from smeg.commands.meshes import Convergence

CONVERGE_INTERVAL_SECONDS = 0.25
STABLE_RESPONSES = 4
"""The number of equal responses in a row that is required, because a very recent change may not show in the first."""


class ConvergenceCheck:
    def __init__(self) -> None:
        self._stable_count = 0
        self._digest: str | None = None

    def record_response(self, response: Convergence) -> bool:
        """Count a response. Returns True once `STABLE_RESPONSES` in a row report convergence on the same digest."""
        equal_before = self._stable_count if response["digest"] == self._digest else 0
        self._stable_count = equal_before + 1 if response["converged"] else 0
        self._digest = response["digest"]
        return self._stable_count >= STABLE_RESPONSES
