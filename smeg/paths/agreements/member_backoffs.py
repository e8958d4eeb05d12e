"""Remembers until when nothing is tried with a member, because an attempt has failed."""

from __future__ import annotations

from math import inf

from smeg.backoff import Backoff
from smeg.documents.keys import NodeKey


class MemberBackoffs:
    """`first` and `longest` are the limits of a pause in seconds. It doubles each time."""

    def __init__(self, first: float, longest: float) -> None:
        self._first = first
        self._longest = longest
        self._failed: dict[NodeKey, tuple[float, Backoff]] = {}
        """When the pause is over, and how long the next one is."""

    def until(self, key: NodeKey) -> float:
        """When the pause is over. `-inf` if there is none."""
        return self._failed[key][0] if key in self._failed else -inf

    def failed(self, key: NodeKey, now: float) -> None:
        _, backoff = self._failed.get(key, (now, Backoff(None, self._first, self._longest, inf)))
        self._failed[key] = now + backoff.failed(now), backoff

    def succeeded(self, key: NodeKey) -> None:
        self._failed.pop(key, None)
