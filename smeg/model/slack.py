"""Why a slow link is not taken for dead: timeouts for a member grow by its *slack*, about its round-trip time.

The kernel measures the round-trip time of every gossip connection (`round_trip.py`). The Gossip actor reports those of
0.25 s or more as `LinesMeasured`. Each receiver puts them into a `Slack`, and adds `Slack.of` to its timeouts.

A peer that is short of processor time delays the handshakes and messages that it passes on, and repeating them would
add to its load. So for whatever passes a peer's daemon, the slack includes the stall that peers report (`PeersLate`).

| Timeout | Grows by | File |
|---|---|---|
| until a member is suspected | twice the slack, up to 12 s in all | `smeg/liveness/probes.py` |
| until a tunnel restarts or is silent | the slack; twice at the higher key | `smeg/paths/evidence/endpoint_search.py` |
| until the node with the higher key starts a handshake | the slack | `smeg/interface/handshakes.py` |
| until UDP counts as blocked | the least slack | `smeg/paths/evidence/udp_tests.py` |
| for the agreement on a relay | the slacks of relay and member | `smeg/paths/agreements/detours.py` |
| for the agreement on TCP | the least slack | `smeg/paths/agreements/tcp_fallback.py` |
| for the agreement on a direct path | twice the slack | `smeg/paths/agreements/direct_paths.py` |
| for the agreement on a preshared key | twice the slack | `smeg/paths/agreements/preshared_keys.py` |
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Generic, TypeVar

from smeg.model.round_trip import UNKNOWN, RoundTrip

Key = TypeVar("Key", bound=bytes)

MAX_LATENESS = 4.0
"""The most seconds that late peers add. WireGuard itself gives up a handshake after 5 s."""


class Slack(Generic[Key]):
    """The keys are node keys or WireGuard keys."""

    def __init__(self) -> None:
        self._slow: Mapping[Key, RoundTrip] = {}
        self._least = UNKNOWN
        self._lateness = 0.0

    def learn(self, slow: Mapping[Key, RoundTrip], least: RoundTrip) -> None:
        """`slow` has the round-trip times on slow links, by key. `least` counts for all other members. It is zero
        unless every measured link is slow, which means that this node's own link is."""
        self._slow = slow
        self._least = least

    def peers_are_late(self, seconds: float) -> None:
        self._lateness = min(seconds, MAX_LATENESS)

    def of(self, key: Key) -> float:
        """Seconds of additional time for the member with this key."""
        return self._slow.get(key, self._least).answer_time

    def through_peers(self, key: Key) -> float:
        """The same for an answer that the daemons of peers have to pass on."""
        return self.of(key) + self._lateness

    @property
    def least(self) -> float:
        """Seconds of additional time if any member may answer."""
        return self._least.answer_time
