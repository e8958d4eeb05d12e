"""Tracks the members that this node monitors: their timeouts, which of them need a ping, and which have timed out.

This node is an *observer* of these members. Only a peer's first two (*primary*) observers always get its heartbeats. If
a heartbeat is overdue, `failure_detector` pings the member. After half of the timeout the member is *missed*, and a
primary observer alerts the other observers. After the whole timeout it is *unresponsive*. It has also *timed out* if
this node's own link is not the cause. Pings to *control targets*, members that were just heard, test that link.

A timeout grows with the RTT (`margin`), and with the member's *lag*: the seconds by which it reports being behind with
its work. Times are monotonic seconds. `read_until` is the time up to which this node has read all incoming messages.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import filterfalse, islice, takewhile
from math import inf

from actors.heartbeat.local_health import CONTROL_PINGS
from actors.heartbeat.member_states import MemberStates
from actors.heartbeat.monitored_member import ARRIVAL_PRECISION, PING_INTERVAL, PRIMARY_OBSERVERS, MonitoredMember
from actors.heartbeat.work_budget import Cost, WorkBudget
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.membership.rings import NOBODY
from smeg.model.timeouts import (
    MAX_LAG,
    MISSED_AFTER,
    NEWCOMER_GRACE,
    GracePeriods,
    TimeoutMargin,
    client_ping_pause,
    member_timeout,
)
from smeg.wire.heartbeat import METERED_INTERVAL

METERED_TIMEOUT = 4 * METERED_INTERVAL
"""In seconds, for a client on a metered link and for the peers that it monitors."""
TIMED_OUT_PING_INTERVAL = 1.0
FEW_MONITORED = 50
"""Up to this many monitored members, it is cheap enough to scan them all after every message."""


class Probes:
    """The timers of all monitored members. A new member's timers start at the end of its grace period, so until then
    its `last_seen` is in the future."""

    def __init__(
        self, own: NodeKey, suspect_after: float, states: MemberStates, budget: WorkBudget, grace: GracePeriods
    ) -> None:
        self._own = own
        self._min_timeout = suspect_after
        self._states = states
        self.monitored: dict[NodeKey, MonitoredMember] = {}
        self.monitored_peers: list[MonitoredMember] = []
        self._pinged: dict[NodeKey, MonitoredMember] = {}
        """The monitored members that were pinged. Some of them may have answered since."""
        self._budget = budget
        self.margin = TimeoutMargin[NodeKey]()
        self._metered = NOBODY
        self._is_peer = False
        self._offline_at_last_update: set[NodeKey] = set()
        self.grace = grace

    def grant_grace(self, keys: list[NodeKey], now: float) -> None:
        """Give these members time to connect to their observers."""
        self.grace.grant(keys, now)
        for key in keys:
            member = self.monitored.get(key)
            if member is not None and not member.timed_out:
                member.reset(now + NEWCOMER_GRACE)

    def update(self, members: Members, now: float) -> None:
        """Monitor the members that the hash rings assign to this node. Those monitored before keep their timers."""
        metered_before = self._metered
        self._metered = members.metered
        self._is_peer = members.is_peer(self._own)

        offline = self._states.offline
        back_online = self._offline_at_last_update - offline
        self.grace.grant(back_online, now)
        self._offline_at_last_update = set(offline)

        before, self.monitored = self.monitored, {}
        for key in members.rings.subjects(self._own, offline):
            member = before.get(key)
            is_primary = self._is_primary_for(key, members)
            if member is None:
                last_seen = self.grace.ends_at(key, now, is_orphan=self._is_orphan(key, members, now))
                member = MonitoredMember(last_seen, self._timeout(key), is_primary)
            else:
                member.set_primary(is_primary, now)
                was_metered = key in metered_before or self._own in metered_before
                if self.is_metered(key) != was_metered:
                    member.set_timeout(self._timeout(key))
            self.monitored[key] = member

        self.monitored_peers = [member for key, member in self.monitored.items() if members.is_peer(key)]
        self._pinged = {key: member for key, member in self._pinged.items() if key in self.monitored}

    def _is_orphan(self, key: NodeKey, members: Members, now: float) -> bool:
        """Whether this is a client that has just lost all its peers, in a mesh with many clients."""
        rings = members.rings
        offline = self._states.offline
        if not offline or len(rings.clients) <= FEW_MONITORED or rings.is_peer(key):
            return False
        return all(peer in offline for peer in rings.observers(key, self._states.long_offline(now)))

    def scan_pause(self, per_member: float) -> float:
        """Seconds between two scans of all monitored members. A peer with thousands of clients gets thousands of
        heartbeats a second, so without a pause its work would be quadratic in their number."""
        return per_member * max(0, len(self.monitored) - FEW_MONITORED)

    def _is_primary_for(self, key: NodeKey, members: Members) -> bool:
        # All observers get heartbeats if either side is a client.
        are_both_peers = members.is_peer(self._own) and members.is_peer(key)
        if not are_both_peers:
            return True
        observers = members.rings.observers(key, self._states.offline)
        return self._own in observers[:PRIMARY_OBSERVERS]

    def is_metered(self, key: NodeKey) -> bool:
        """Whether this node or the member is on a metered link, so that heartbeats between them are rare."""
        return key in self._metered or self._own in self._metered

    def _timeout(self, key: NodeKey, lag: float = 0.0) -> float:
        if self.is_metered(key):
            return METERED_TIMEOUT
        return member_timeout(self._min_timeout, lag, self.margin.of(key))

    def heartbeat_received(self, key: NodeKey, lag: float, now: float) -> None:
        member = self.monitored[key]
        member.lag = lag
        member.timeout = self._timeout(key, max(lag, self.grace.assumed_lag(key, now)))
        if not member.was_heard:
            self.grace.arrived(key, now)
            member.was_heard = True
        member.reset(now)

    def note_other_traffic(self, heard: Mapping[NodeKey, float], read_until: float) -> None:
        """Count any other message like a pong. `heard` has the arrival time of each member's last message."""
        for key, at in heard.items():
            member = self.monitored.get(key)
            if member is None or member.timed_out or at <= member.last_seen + ARRIVAL_PRECISION:
                continue
            is_overdue = member.waiting_since is not None and (member.pings > 0 or member.ping_at <= read_until)
            if is_overdue:
                member.reset(at)
            else:  # Each arrival is reported only once, and the member may become overdue later.
                member.postpone_timers(at)

    def longest_lag(self) -> float:
        return min(MAX_LAG, max((member.lag for member in self.monitored.values()), default=0.0))

    def lagging_but_recently_heard(self, now: float) -> list[NodeKey]:
        """The members that report lag, but were heard so recently that no observer can have declared them dead."""
        since = now - MISSED_AFTER * self._min_timeout
        found = []
        for key, member in self.monitored.items():
            if not member.lag or not member.is_primary or member.timed_out:
                continue
            if since <= member.last_seen <= now:
                found.append(key)
        return found

    def note_missed_by_other(self, key: NodeKey, silence: float, now: float) -> None:
        """Another observer has heard nothing from this monitored member for `silence` seconds."""
        self.monitored[key].expect_answer(silence, now)

        # An observer that is not primary waits for an answer only after an alert.
        alerted = [each for each in self.monitored.values() if not each.is_primary and each.waiting_since is not None]
        if len(alerted) > 1:  # Two missed members at once suggest a mass failure.
            self._start_all_timers(now)

    def _start_all_timers(self, now: float) -> None:
        """Expect an answer from every member: in a mass failure, their primary observers may be gone, too."""
        for member in self.monitored.values():
            member.expect_answer(MISSED_AFTER * member.timeout, now)

    def next_check_at(self, is_cut_off: bool) -> float:
        """When the next ping or timeout is due. `is_cut_off`: this node's own link may be down."""
        pings = [member.ping_at for member in self.monitored.values() if member.waiting_since is not None]
        timeouts = [member.timeout_at() for _, member in self._may_time_out(is_cut_off)]
        return min(pings + timeouts, default=inf)

    def take_due_pings(self, read_until: float, now: float) -> list[NodeKey]:
        """Advance the ping timers, and return the members to ping now, the longest waiting first, within the work
        budget. Once one member is missed, an answer is expected from all."""
        if read_until < self.grace.for_all_until:
            self._extend_start_grace()

        due = self._pings_due(read_until, now)
        if any(self.needs_alert(key, read_until) for key in due):
            self._start_all_timers(now)
            due = self._pings_due(read_until, now)

        due.sort(key=lambda key: self.monitored[key].ping_at)
        within_budget = list(takewhile(lambda _: self._budget.try_spend(Cost.PING, now, is_essential=True), due))

        for key in within_budget:
            member = self.monitored[key]
            self._pinged[key] = member
            member.count_ping(read_until)
            if member.is_missed(now):
                member.ping_at = now + self._ping_interval(key, now)
            else:
                member.ping_at = member.missed_at()
        return within_budget

    def _extend_start_grace(self) -> None:
        """After this node's start, each first heartbeat prolongs the grace period of the members not yet heard."""
        for key, member in self.monitored.items():
            if member.was_heard or member.timed_out:
                continue
            if member.last_seen < self.grace.start_ends_at(key):
                member.reset(self.grace.for_all_until)

    def _pings_due(self, read_until: float, now: float) -> list[NodeKey]:
        """The members to ping. A first ping waits until the missing heartbeat cannot be among the unread messages."""
        due = []
        for key, member in self.monitored.items():
            due_until = now if member.pings else read_until
            if member.ping_at <= due_until and member.waiting_since is not None:
                due.append(key)
        return due

    def _ping_interval(self, key: NodeKey, now: float) -> float:
        if self.is_metered(key):
            return METERED_INTERVAL
        member = self.monitored[key]
        if not self._is_peer and member.silence(now) > self._min_timeout:
            return max(PING_INTERVAL, client_ping_pause(member.silence(now)))
        return TIMED_OUT_PING_INTERVAL if member.timed_out else PING_INTERVAL

    def needs_alert(self, key: NodeKey, now: float) -> bool:
        """Whether this node has to alert the other observers of a member that it pings."""
        member = self.monitored[key]
        return member.is_primary and not member.timed_out and member.is_missed(now)

    def control_targets(self, pinged: list[NodeKey], now: float) -> list[NodeKey]:
        """The members to ping as a test of this node's own link: the most recently seen. Empty unless a `pinged`
        member is missed."""
        if not any(self.monitored[key].is_missed(now) for key in pinged):
            return []

        silent = set(pinged)
        last_seen: dict[NodeKey, float] = {}
        for key in self._unmetered():
            seen_at = self.monitored[key].last_seen
            is_past_grace = seen_at <= now
            if is_past_grace and key not in silent:
                last_seen[key] = seen_at
        oldest_first = sorted(last_seen, key=last_seen.__getitem__)
        return oldest_first[-CONTROL_PINGS:]

    def _unmetered(self) -> Iterator[NodeKey]:
        """The monitored members for which `is_metered` is false."""
        return iter(()) if self._own in self._metered else filterfalse(self._metered.__contains__, self.monitored)

    def time_out(self, read_until: float, is_cut_off: bool) -> list[NodeKey]:
        """Mark and return the members whose timeout is over."""
        self._pinged = {key: member for key, member in self._pinged.items() if member.pings}
        for member in self._pinged.values():
            if member.timeout_at() <= read_until:
                member.is_unresponsive = True

        found = [key for key, member in self._may_time_out(is_cut_off) if member.timeout_at() <= read_until]
        for key in found:
            self.monitored[key].timed_out = True
        return found

    def _may_time_out(self, is_cut_off: bool) -> list[tuple[NodeKey, MonitoredMember]]:
        """While this node's link may be down (`is_cut_off`), a member times out only if no other can test that link."""
        keys: Iterable[NodeKey] = self._pinged
        if is_cut_off and self._have_control_targets():
            keys = filter(self._metered.__contains__, keys)

        candidates = []
        for key in keys:
            member = self._pinged[key]
            if member.pings and not member.timed_out:
                candidates.append((key, member))
        return candidates

    def _have_control_targets(self) -> bool:
        """Whether, while any unmetered member is silent, a ping to another one can test this node's link."""
        return len(list(islice(self._unmetered(), 2))) == 2

    @property
    def timed_out(self) -> frozenset[NodeKey]:
        return frozenset(key for key, member in self.monitored.items() if member.timed_out)

    def silent_fraction(self, now: float, timeout_fraction: float) -> float:
        """The fraction of the monitored members that, despite a ping, are silent for this part of their timeout."""
        pinged = (member for member in self._pinged.values() if member.pings)
        silent = sum(member.silence(now) > timeout_fraction * member.timeout for member in pinged)
        return silent / len(self.monitored) if self.monitored else 0.0
