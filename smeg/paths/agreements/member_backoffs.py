"""Keeps an exponential backoff for each member."""

from __future__ import annotations

from math import inf

from smeg.documents.keys import NodeKey


class MemberBackoffs:
    """`first` and `longest` are the limits of a pause in seconds."""

    def __init__(self, first: float, longest: float) -> None:
        self._first = first
        self._longest = longest
        self._pauses: dict[NodeKey, tuple[float, float]] = {}
        """The end and the length of each member's last pause."""

    def until(self, key: NodeKey) -> float:
        """When the member's pause is over. `-inf` if there is none."""
        return self._pauses[key][0] if key in self._pauses else -inf

    def extend(self, key: NodeKey, now: float) -> None:
        """Begin the next, longer pause."""
        length = min(self._longest, 2 * self._pauses[key][1] if key in self._pauses else self._first)
        self._pauses[key] = now + length, length

    def reset(self, *keys: NodeKey) -> None:
        for key in keys:
            self._pauses.pop(key, None)
