"""Makes the messages for other actors."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey, interned
from smeg.liveness.member_states import MemberStates
from smeg.liveness.watched_member import WatchedMember
from smeg.schedule import Schedule

SILENCE_SECONDS = 10.0
"""A client whose own peers are silent tries other peers. If any of them can be reached, it answers within this time."""


class LivenessReports:
    def __init__(self, mesh: str, states: MemberStates) -> None:
        self._mesh = mesh
        self._states = states
        self._had_contact = False
        self._heard_at = -inf
        self._hears_nobody = False
        self._lateness_of_peers: int | None = None

    def member_heard(self, now: float) -> list[Message]:
        self._heard_at = now
        if self._had_contact:
            return []
        self._had_contact = True
        return [m.FirstContact(self._mesh)]

    def silence(self, are_own_peers_silent: bool, schedule: Schedule) -> list[Message]:
        """Report when a client stops hearing any member, and when it hears a member again."""
        ends_at = self._heard_at + SILENCE_SECONDS
        # A client that turns to other peers has not heard anybody yet.
        hears_nobody = (are_own_peers_silent or self._hears_nobody) and self._had_contact and schedule.now >= ends_at
        if are_own_peers_silent and schedule.now < ends_at:
            schedule.wake_at(ends_at)
        before, self._hears_nobody = self._hears_nobody, hears_nobody
        return [m.HearingChanged(self._mesh, hears_nobody)] if hears_nobody != before else []

    def late_peers(self, stall: float) -> list[Message]:
        """Report the longest stall of a peer when its whole seconds change."""
        before, self._lateness_of_peers = self._lateness_of_peers, int(stall)
        return [m.PeersLate(self._mesh, int(stall))] if int(stall) != before else []

    def liveness(
        self, leader: NodeKey | None, silent_peers: frozenset[NodeKey], hidden: frozenset[NodeKey]
    ) -> list[Message]:
        """`silent_peers`: on a client, those of its own peers that have timed out."""
        pruned = self._states.pruned
        down = interned(self._states.down)
        timed_out = interned(silent_peers - pruned - down)
        return [m.LivenessChanged(self._mesh, leader, pruned, down, timed_out, hidden)]

    def detection_times(self, watched: Mapping[NodeKey, WatchedMember], now: float) -> list[Message]:
        """For the metrics: how long each watched member that is pruned now had been silent."""
        last_seen = [member.last_seen for key, member in watched.items() if self._states.is_pruned(key)]
        seconds = tuple(now - at for at in last_seen if at <= now)
        return [m.DetectionTimes(self._mesh, seconds)] if seconds else []
