"""Keeps the latest results of incremental computations, for a series of immutable snapshots that share this object."""

from collections.abc import Callable
from typing import cast


class LatestResults:
    """No result may depend on the earlier one from which it was computed. Then races between threads are harmless, and
    so is a snapshot that is out of order."""

    def __init__(self) -> None:
        self._by_kind: dict[object, object] = {}

    def advance[T](self, kind: type[T], step: Callable[[T], T]) -> T:
        """Compute a result from the latest one of its kind, or else from `kind()`."""
        earlier = cast("T", self._by_kind[kind]) if kind in self._by_kind else kind()
        self._by_kind[kind] = result = step(earlier)
        return result
