"""Decides when this node sends heartbeats, and to which of its observers (the members that monitor it).

To save CPU, only two observers get heartbeats while nothing changes, and rarely on a metered link (paid by volume).
After a change, all do. Half of them get each heartbeat half a second later, so one half notices a failure sooner.

The CPU wake-up is most of a heartbeat's cost, so sending and receiving are coalesced. Each peer shifts its heartbeats
to the phase at which the last epoch (a round of a mesh-wide liveness check) arrived. That is about the same on all
peers, whatever their clocks say. A heartbeat that is nearly due goes out when another one arrives. A client reads
heartbeats only when it sends one or is about to ping, so it sends shortly after its peers.

A peer with hundreds of clients serves them round-robin: each gets one heartbeat in `heartbeat_turns`, which is two
or three. These clients keep their own phase, because thousands of heartbeats must not reach a peer at once.
"""

from math import ceil, remainder

from actors.heartbeat.monitored_member import STAGGER
from actors.heartbeat.probes import Probes
from actors.heartbeat.recipients import Recipients
from smeg.documents.keys import NodeKey
from smeg.model.timeouts import announced_lag, heartbeat_turns
from smeg.util.schedule import Schedule
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL, METERED_INTERVAL

EARLY_SECONDS = 0.08
"""A heartbeat goes out up to this long before its time."""
MAX_SHIFT_SECONDS = 0.04
"""The most by which one heartbeat moves towards its phase. With `EARLY_SECONDS` that is 0.12 s, about half of the
delay that an observer tolerates before it pings."""
TO_ALL_FOR = 2.5 * HEARTBEAT_INTERVAL
"""Seconds after a change for which all observers get heartbeats, so that they notice if they have missed it."""
TO_ALL_EVERY = 120.0
"""Seconds without a change after which all observers get a heartbeat, because idle connections are closed."""
CLIENT_PHASE = 0.2
"""Seconds from a peer's heartbeat to its client's. Less `EARLY_SECONDS` that is 0.12 s, which leaves the peer's
heartbeat time to arrive."""


class HeartbeatSchedule:
    """The timers of this node's outgoing heartbeats. It returns their recipients, and the caller sends them."""

    def __init__(self, recipients: Recipients, probes: Probes) -> None:
        self._coalesce_for = 0.0
        """Seconds that a peer's heartbeat waits for another one to arrive. Random, so one peer triggers the rest."""
        self._recipients = recipients
        self._probes = probes
        self.next_at: float | None = None
        self._second_half: tuple[NodeKey, ...] = ()
        self._second_half_at: float | None = None
        self._last_contents: tuple[object, tuple[NodeKey, ...]] | None = None
        """The digests and the lag (processing delay) in the last heartbeat, and the observers at that time."""
        self._to_all_until = 0.0
        self._round = 0
        """Counts the heartbeats, for the round-robin among clients."""
        self._announced_turns = 1
        """The `heartbeat_turns` that were last announced to the clients."""
        self._epoch = 0
        self._epoch_began: float | None = None

    def begin(self, now: float, jitter: float) -> None:
        """`jitter` is a random number between 0 and 1."""
        self.next_at = now + jitter * HEARTBEAT_INTERVAL
        self._coalesce_for = jitter * EARLY_SECONDS

    def note_epoch(self, epoch: int, now: float) -> None:
        if epoch != self._epoch:
            self._epoch = epoch
            self._epoch_began = now

    def is_due(self, schedule: Schedule) -> bool:
        """Whether it is time for `take_first_half`."""
        return self._is_nearly_due(schedule, self.next_at)

    def take_first_half(self, digests: tuple[bytes, int], lag: float, now: float) -> list[NodeKey]:
        """Return the observers that get the due heartbeat at once, and schedule the second half and the next heartbeat.
        `digests` are those of the replica and of the dead members. Clients are left to `take_client_turn`."""
        self._note_contents((digests, ceil(lag)), now)
        is_quiet = now > self._to_all_until

        planned = max(now, self.next_at or now)
        planned += self._phase_shift(planned)
        interval = METERED_INTERVAL if is_quiet and self._recipients.is_metered else HEARTBEAT_INTERVAL
        self.next_at = planned + interval

        receivers = self._recipients.for_heartbeats(is_quiet=is_quiet)
        staggered = self._recipients.staggered_observers
        self._second_half = tuple(key for key in receivers if key in staggered)
        self._second_half_at = planned + STAGGER if self._second_half else None
        return [key for key in receivers if key not in staggered]

    def take_second_half(self, schedule: Schedule) -> tuple[NodeKey, ...]:
        """The other observers, once their heartbeat is due."""
        if not self._is_nearly_due(schedule, self._second_half_at):
            return ()
        self._second_half_at = None
        return self._second_half

    def _is_nearly_due(self, schedule: Schedule, time: float | None) -> bool:
        coalesce_for = self._coalesce_for if self._recipients.is_peer else 0.0
        return time is not None and schedule.is_due(time - EARLY_SECONDS, slack=coalesce_for)

    def _phase_shift(self, planned: float) -> float:
        """The seconds by which to shift the next heartbeat towards the common phase."""
        phase = self._common_phase()
        if phase is None or self._recipients.is_metered:
            return 0.0
        # `remainder` is signed, so this is the way to the nearest time that is in phase.
        offset = remainder(phase - planned, HEARTBEAT_INTERVAL)
        return max(-MAX_SHIFT_SECONDS, min(MAX_SHIFT_SECONDS, offset))

    def _common_phase(self) -> float | None:
        """A time with which to be in phase. A peer follows the epoch, and a client its first peer that is on time."""
        if self._recipients.is_peer:
            return self._epoch_began
        for peer in self._probes.monitored_peers:
            is_on_time = peer.was_heard and not peer.pings and not peer.lag
            if is_on_time:
                return peer.last_seen + CLIENT_PHASE
        return None

    def _note_contents(self, contents: object, now: float) -> None:
        """Send to all observers for a while if the heartbeat's contents or the observers have changed."""
        is_metered = self._recipients.is_metered
        current = (None if is_metered else contents, self._recipients.observers)
        if current != self._last_contents:
            self._last_contents = current
            self._to_all_until = now + TO_ALL_FOR
        elif now > self._to_all_until + TO_ALL_EVERY and not is_metered:
            # The deadline is inclusive, so exactly this heartbeat goes to all.
            self._to_all_until = now

    def take_client_turn(self) -> list[NodeKey]:
        """The clients that get this heartbeat. Before the rate drops, all clients get one that announces the drop."""
        clients = self._recipients.own_clients
        turns_before = self._announced_turns
        self._announced_turns = heartbeat_turns(len(clients))
        is_rate_dropping = self._announced_turns > turns_before
        turns = 1 if is_rate_dropping else self._announced_turns

        # The last byte of its key assigns each client a turn.
        self._round += 1
        in_turn = (key for key in clients if (key[-1] + self._round) % turns == 0)
        return self._recipients.without_metered(in_turn)

    def lag_for_clients(self, lag: float) -> float:
        """The lag to report to clients. It is raised to announce that they get fewer heartbeats."""
        return announced_lag(lag, self._announced_turns)
