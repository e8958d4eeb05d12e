"""The members that this node watches: their timeouts, which of them have to be pinged, and which have timed out.

`watched_member` has the timers of each. This file sends nothing: `failure_detector` does. Times are monotonic seconds.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.keys import NodeKey
from smeg.liveness.beat import METERED_EVERY
from smeg.liveness.local_health import WITNESSES
from smeg.liveness.member_states import MemberStates
from smeg.liveness.watched_member import MISSED_AFTER, PRIMARY_OBSERVERS, WatchedMember
from smeg.model.members import Members
from smeg.model.rings import NOBODY
from smeg.model.slack import Slack
from smeg.schedule import Schedule

MAX_TIMEOUT = 12.0
METERED_TIMEOUT = 4 * METERED_EVERY
"""In seconds, for a client on a metered link and for the peers that it watches."""
STALL_FACTOR = 1.5
"""The timeout of a member, as a multiple of the longest stall that it reports."""
NEWCOMER_GRACE = 10.0
"""Seconds before the timeout of a new or restarted member begins: it has to find out which nodes watch it. The same
holds for all members after this node's own start, and for its clients when it gets another address."""
PING_INTERVAL = 0.35
"""In seconds. Four pings fit into the second half of the usual timeout, because a ping or its answer may be lost."""
TIMED_OUT_PING_INTERVAL = 1.0
FEW_WATCHED = 50
"""So many watched members can be looked at after every message."""


class Probes:
    """`suspect_after` is the shortest timeout."""

    def __init__(self, own: NodeKey, suspect_after: float, states: MemberStates) -> None:
        self._own = own
        self._suspect_after = suspect_after
        self._states = states
        self.watched: dict[NodeKey, WatchedMember] = {}
        self.slack = Slack[NodeKey]()
        self._metered = NOBODY
        self._offline_at_last_update: set[NodeKey] = set()
        self._grace_until: dict[NodeKey, float] = {}
        self._grace_for_all_until = 0.0

    # Which members are watched.

    def grant_grace_to_all(self, now: float, is_peer: bool) -> None:
        """For the first list of members. A client waits less: it suspects nobody, and only looks for other peers."""
        self._grace_for_all_until = now + (NEWCOMER_GRACE if is_peer else self._suspect_after)

    def grant_grace(self, newcomers: Iterable[NodeKey], now: float) -> None:
        self._grace_until = {key: until for key, until in self._grace_until.items() if until > now}
        self._grace_until.update(dict.fromkeys(newcomers, now + NEWCOMER_GRACE))

    def grant_grace_to_clients(self, members: Members, now: float) -> None:
        """This node has another address. It cannot dial its clients, and they need time to find it."""
        for key, member in self.watched.items():
            if not members.rings.is_peer(key) and not member.timed_out:
                member.reset(now + NEWCOMER_GRACE)

    def update(self, members: Members, now: float) -> None:
        """Watch the members that the rings assign to this node. Those that were watched before keep their timers."""
        self._metered = members.metered
        offline = self._states.offline
        self.grant_grace(self._offline_at_last_update - offline, now)
        self._offline_at_last_update = set(offline)
        before, self.watched = self.watched, {}
        for key in members.rings.subjects(self._own, offline):
            member = before.get(key)
            is_primary = self._is_primary_for(key, members)
            if member is None:
                last_seen = max(now, self._grace_for_all_until, self._grace_until.get(key, now))
                member = WatchedMember(last_seen, self._timeout(key), is_primary)
            else:
                member.set_primary(is_primary, now)
                if self.is_metered(key) != (member.timeout == METERED_TIMEOUT):
                    member.set_timeout(self._timeout(key))
            self.watched[key] = member

    def pause(self, per_member: float) -> float:
        """Seconds between two runs of work that looks at all watched members. A peer with thousands of clients gets
        thousands of heartbeats a second, so without a pause its work would grow with the square of their number."""
        return per_member * max(0, len(self.watched) - FEW_WATCHED)

    def _is_primary_for(self, key: NodeKey, members: Members) -> bool:
        if members.with_release_1 or not members.rings.is_peer(self._own):
            return True
        return self._own in members.rings.observers(key, self._states.offline)[:PRIMARY_OBSERVERS]

    def is_metered(self, key: NodeKey) -> bool:
        """Whether this node or the member is on a metered link, so that heartbeats between them are rare."""
        return key in self._metered or self._own in self._metered

    def _timeout(self, key: NodeKey, stall: float = 0.0) -> float:
        if self.is_metered(key):
            return METERED_TIMEOUT
        # Pings begin at half of the timeout, so the answer on a slow link has to fit into the other half.
        return min(MAX_TIMEOUT, max(self._suspect_after, STALL_FACTOR * stall) + 2 * self.slack.of(key))

    # Signs of life.

    def beat_received(self, key: NodeKey, stall: float, now: float) -> None:
        member = self.watched[key]
        member.timeout = self._timeout(key, stall)
        member.reset(now)

    def host_answered(self, key: NodeKey, now: float) -> None:
        if key in self.watched:
            self.watched[key].host_last_seen = now

    # Silence.

    def missed_by_other(self, key: NodeKey, silence: float, now: float) -> None:
        """Another observer has missed this watched member for `silence` seconds."""
        self.watched[key].expect_answer(silence, now)
        alerted = [each for each in self.watched.values() if not each.is_primary and each.silent_since is not None]
        if len(alerted) > 1:
            self._expect_answers_from_all(now)

    def _expect_answers_from_all(self, now: float) -> None:
        """Many members may have died at once, and with them the primary observers that would miss the others."""
        for member in self.watched.values():
            member.expect_answer(MISSED_AFTER * member.timeout, now)

    def to_ping(self, schedule: Schedule) -> list[NodeKey]:
        """The silent members that have to be pinged now."""
        now = schedule.now
        due = self._pings_due(schedule)
        if any(self.needs_alert(key, now) for key in due):
            self._expect_answers_from_all(now)
            due = self._pings_due(schedule)
        for key in due:
            member = self.watched[key]
            member.ping_at = now + self._ping_interval(key) if member.is_missed(now) else member.missed_at()
        return due

    def _pings_due(self, schedule: Schedule) -> list[NodeKey]:
        watched = self.watched.items()
        return [key for key, member in watched if member.silent_since is not None and schedule.is_due(member.ping_at)]

    def _ping_interval(self, key: NodeKey) -> float:
        if self.is_metered(key):
            return METERED_EVERY
        return TIMED_OUT_PING_INTERVAL if self.watched[key].timed_out else PING_INTERVAL

    def needs_alert(self, key: NodeKey, now: float) -> bool:
        """Whether this node has to alert the other observers of a member that it pings."""
        member = self.watched[key]
        return member.is_primary and not member.timed_out and member.is_missed(now)

    def witnesses(self, pinged: list[NodeKey], now: float) -> list[NodeKey]:
        """If a pinged member is missed: the members that were seen last. Their answers show that this node's own link
        works."""
        if not any(self.watched[key].is_missed(now) for key in pinged):
            return []
        last_seen = {key: member.last_seen for key, member in self.watched.items() if member.last_seen <= now}
        silent = set(pinged)
        others = [key for key in last_seen if key not in silent and not self.is_metered(key)]
        return sorted(others, key=lambda key: last_seen[key])[-WITNESSES:]

    def time_out(self, schedule: Schedule, is_cut_off: bool) -> list[NodeKey]:
        """Mark and return the members whose timeout is over. While this node may be cut off, it waits for witnesses."""
        found = []
        for key, member in self.watched.items():
            if member.timed_out or member.silent_since is None:
                continue
            timeout_at = member.silent_since + member.timeout
            if is_cut_off and schedule.now >= timeout_at and self._can_have_witness(key):
                continue
            if schedule.is_due(timeout_at):
                member.timed_out = True
                found.append(key)
        return found

    def _can_have_witness(self, key: NodeKey) -> bool:
        return not self.is_metered(key) and any(other != key and not self.is_metered(other) for other in self.watched)

    @property
    def timed_out(self) -> frozenset[NodeKey]:
        return frozenset(key for key, member in self.watched.items() if member.timed_out)

    def silent_share(self, now: float, share_of_timeout: float) -> float:
        """The share of the watched members that have been silent for this share of their timeout."""
        silent = sum(member.silence(now) > share_of_timeout * member.timeout for member in self.watched.values())
        return silent / len(self.watched) if self.watched else 0.0
