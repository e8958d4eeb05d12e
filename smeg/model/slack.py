"""Slack is the time by which the limits for a member on a slow line grow: about its round-trip time.

`actors/gossip.py` measures the lines, and `smeg/liveness/line_times.py` reports the slow ones (`LinesMeasured`). With
slack, `smeg/liveness/probes.py` waits longer before it suspects a member, and `smeg/device/trials.py` before it
restarts a tunnel.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Generic, TypeVar

from smeg.model.round_trip import UNKNOWN, RoundTrip

Key = TypeVar("Key", bound=bytes)


class Slack(Generic[Key]):
    """The keys are node keys or WireGuard keys."""

    def __init__(self) -> None:
        self._slow: Mapping[Key, RoundTrip] = {}
        self._least = UNKNOWN

    def learn(self, slow: Mapping[Key, RoundTrip], least: RoundTrip) -> None:
        """`slow` has the round-trip times on slow lines, by key. `least` is the least one on all other lines."""
        self._slow, self._least = slow, least

    def of(self, key: Key) -> float:
        """seconds of additional time for the member with this key."""
        return self._slow.get(key, self._least).answer_time

    @property
    def least(self) -> float:
        """seconds of additional time if any member may answer."""
        return self._least.answer_time
