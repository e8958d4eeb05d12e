"""Decides when this node sends heartbeats, and to which observers.

In a quiet mesh they go to the primary observers only, and after a change to all. Every second observer gets its
heartbeat half a second after the others.

Waking up is most of what a heartbeat costs, so sending and receiving share a wake-up. Each peer moves its heartbeats to
the phase of the last epoch, which has reached all peers at about the same time, whatever their clocks say. A heartbeat
that is nearly due goes out when another one arrives. A client reads heartbeats only when it sends one or is about to
ping, so it sends shortly after its peers.

A peer with hundreds of clients sends each of them only every second or third heartbeat (`heartbeat_turns`). These
clients keep their own phase, because thousands of heartbeats must not reach a peer at once.

Times are monotonic seconds.
"""

from __future__ import annotations

from math import ceil, remainder

from smeg.documents.keys import NodeKey
from smeg.liveness.beat import BEAT_EVERY, METERED_EVERY
from smeg.liveness.monitored_member import STAGGER
from smeg.liveness.probes import Probes
from smeg.liveness.recipients import Recipients
from smeg.model.timeouts import announced_lag, heartbeat_turns
from smeg.schedule import Schedule

EARLY_SECONDS = 0.08
"""A heartbeat goes out up to this long before its time."""
MAX_SHIFT_SECONDS = 0.04
"""One heartbeat moves at most this far towards its phase. Together with `EARLY_SECONDS`, that is half of
the delay after which an observer pings."""
TO_ALL_FOR = 2.5 * BEAT_EVERY
"""Seconds after a change for which all observers get heartbeats, so that they notice if they have missed it."""
TO_ALL_EVERY = 120.0
"""Seconds without a change after which all observers get a heartbeat, because idle connections are closed."""
CLIENT_PHASE = 0.2
"""Seconds by which a client follows a peer, less `EARLY_SECONDS`: halfway from its heartbeat to the first ping."""


class HeartbeatSchedule:
    def __init__(self, recipients: Recipients, probes: Probes) -> None:
        self._coalesce_for = 0.0
        """How long a peer's heartbeat waits for another to arrive. It differs, so that one peer sets off the rest."""
        self._recipients = recipients
        self._probes = probes
        self.next_at: float | None = None
        self._second_half: tuple[NodeKey, ...] = ()
        self._second_half_at: float | None = None
        self._last: object = None
        """The digests and the stall in the last heartbeat, and the observers at that time."""
        self._to_all_until = 0.0
        self._turn = 0
        self._turns = 1
        """The turns that the clients were last told of."""
        self._epoch = 0
        self._epoch_began: float | None = None

    def begin(self, now: float, share: float) -> None:
        """`share` is a random number between 0 and 1."""
        self.next_at = now + share * BEAT_EVERY
        self._coalesce_for = share * EARLY_SECONDS

    def follow(self, epoch: int, now: float) -> None:
        """Note when the current epoch has reached this node."""
        if epoch != self._epoch:
            self._epoch, self._epoch_began = epoch, now

    def is_due(self, schedule: Schedule) -> bool:
        """Whether it is time for `first_half`."""
        return self._is_nearly_due(schedule, self.next_at)

    def first_half(self, digests: tuple[bytes, int], lag: float, now: float) -> list[NodeKey]:
        """A heartbeat is due. Returns the observers that get it at once, and schedules the rest and the next one. The
        own clients are left to `next_clients`."""
        is_quiet = self._is_quiet((digests, ceil(lag)), now)
        planned = max(now, self.next_at or now)
        planned += self._shift(planned)
        self.next_at = planned + (METERED_EVERY if is_quiet and self._recipients.is_metered else BEAT_EVERY)
        receivers = self._recipients.for_heartbeats(is_quiet=is_quiet)
        staggered = self._recipients.staggered_observers
        self._second_half = tuple(key for key in receivers if key in staggered)
        self._second_half_at = planned + STAGGER if self._second_half else None
        return [key for key in receivers if key not in staggered]

    def second_half(self, schedule: Schedule) -> tuple[NodeKey, ...]:
        """The other observers, when their time has come."""
        if not self._is_nearly_due(schedule, self._second_half_at):
            return ()
        self._second_half_at = None
        return self._second_half

    def _is_nearly_due(self, schedule: Schedule, time: float | None) -> bool:
        coalesce_for = self._coalesce_for if self._recipients.is_peer else 0.0
        return time is not None and schedule.is_due(time - EARLY_SECONDS, slack=coalesce_for)

    def _shift(self, planned: float) -> float:
        """The seconds by which the next heartbeats move."""
        phase = self._epoch_began
        if not self._recipients.is_peer:
            heard = (peer for peer in self._probes.monitored_peers if peer.was_heard and not peer.pings)
            phase = next((peer.last_seen + CLIENT_PHASE for peer in heard if not peer.lag), None)
        if phase is None or self._recipients.is_metered:
            return 0.0
        return max(-MAX_SHIFT_SECONDS, min(MAX_SHIFT_SECONDS, remainder(phase - planned, BEAT_EVERY)))

    def _is_quiet(self, contents: object, now: float) -> bool:
        is_metered = self._recipients.is_metered
        current = (None if is_metered else contents, self._recipients.observers)
        if current != self._last:
            self._last = current
            self._to_all_until = now + TO_ALL_FOR
        elif now > self._to_all_until + TO_ALL_EVERY and not is_metered:
            self._to_all_until = now
        # Observers that run release 1 expect every heartbeat.
        return now > self._to_all_until and not self._recipients.members.has_release_1_member

    def next_clients(self) -> list[NodeKey]:
        """The clients whose turn it is. When their heartbeats become rarer, all clients first get the longer stall."""
        clients = self._recipients.own_clients
        before, self._turns = self._turns, heartbeat_turns(len(clients))
        self._turn += 1
        turns = 1 if self._turns > before else self._turns
        return self._recipients.without_metered(key for key in clients if (key[-1] + self._turn) % turns == 0)

    def lag_for_clients(self, lag: float) -> float:
        return announced_lag(lag, self._turns)
