"""Keeps an exponential backoff for each member."""

from __future__ import annotations

from math import inf

from smeg.documents.keys import NodeKey


class MemberBackoffs:
    """A member's pause is `first` seconds long after one failure, and doubles with each further one up to `longest`."""

    def __init__(self, first: float, longest: float) -> None:
        self._first = first
        self._longest = longest
        self._pauses: dict[NodeKey, tuple[float, float]] = {}
        """The end and the length of each member's last pause."""

    def until(self, key: NodeKey) -> float:
        """When the member's pause is over. `-inf` if there is none."""
        if key not in self._pauses:
            return -inf
        ends_at, _ = self._pauses[key]
        return ends_at

    def extend(self, key: NodeKey, now: float) -> None:
        """Begin the next, longer pause."""
        length = self._first
        if key in self._pauses:
            _, last_length = self._pauses[key]
            length = 2 * last_length
        length = min(self._longest, length)
        self._pauses[key] = now + length, length

    def reset(self, *keys: NodeKey) -> None:
        for key in keys:
            self._pauses.pop(key, None)
