"""Makes the messages for other actors."""

from __future__ import annotations

from collections.abc import Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey, interned
from smeg.liveness.member_states import MemberStates
from smeg.liveness.watched_member import WatchedMember


class LivenessReports:
    def __init__(self, mesh: str, states: MemberStates) -> None:
        self._mesh = mesh
        self._states = states
        self._had_contact = False

    def member_heard(self) -> list[Message]:
        if self._had_contact:
            return []
        self._had_contact = True
        return [m.FirstContact(self._mesh)]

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
