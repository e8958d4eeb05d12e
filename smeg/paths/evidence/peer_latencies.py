"""Measures a client's RTT to the peers, from which `smeg/paths/nearest_relay.py` chooses its relay.

A *round* sends several small probes to each of some peers, seconds apart, and takes each peer's minimum. A peer is
measured once after a start or a move, and then so rarely that jitter cannot make the relay flap.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import inf
from statistics import median

from smeg.documents.keys import NodeKey
from smeg.schedule import Schedule

PEERS_PER_ROUND = 16
PROBES_PER_PEER = 6
MIN_REPLIES = 3
PROBE_INTERVAL = 2.0
REPEAT_AFTER = 24 * 3600.0
FIRST_RETRY = 60.0
REPEAT_PAUSE = 2 * 3600.0
"""After a round that may have changed the relay, no peer is measured a second time for so long."""
MAX_QUEUEING = 0.25
"""A peer is lagging if most of its replies take this much longer than its quickest."""
BURST, SECONDS_PER_PEER = 4 * PEERS_PER_ROUND, 3600.0
"""A token bucket for the measurements. One costs at most 2.6 kB, and a metered client uses 180 kB an hour."""


class PeerLatencies:
    def __init__(self, send_probe: Callable[[NodeKey], bytes], clock: Callable[[], float]) -> None:
        """`send_probe` returns the reply to expect, which is empty if it has sent nothing."""
        self._send_probe = send_probe
        self._clock = clock
        self.rtts: Mapping[NodeKey, float] = {}
        self._peers: Sequence[NodeKey] = ()
        self.restart()

    def restart(self) -> None:
        """This host has moved. The old results stay until the first round has ended."""
        self._due_at: dict[NodeKey, float] = {}
        self._samples: dict[NodeKey, list[float]] = {}
        self._sent: dict[bytes, tuple[NodeKey, float]] = {}
        self._probes_left = 0
        self._retry = FIRST_RETRY
        self._bucket_full_at = self._repeat_at = self._next_at = -inf

    def set_peers(self, peers: Sequence[NodeKey]) -> None:
        """The live peers, in the order in which to measure them. The first is the hash's choice."""
        self._peers = peers
        if not self._samples:
            self._next_at = -inf

    def take_reply(self, packet: bytes) -> bool:
        """Returns whether the packet is an expected reply."""
        if (sent := self._sent.pop(packet, None)) is not None:
            self._samples[sent[0]].append(self._clock() - sent[1])
        return sent is not None

    def act(self, schedule: Schedule) -> None:
        if not schedule.is_due(self._next_at):
            return
        if not self._samples:
            self._begin_round(schedule.now)
        elif self._probes_left:
            self._probes_left -= 1
            self._next_at = schedule.now + PROBE_INTERVAL
            for peer in self._samples:
                sent_at = self._clock()
                if reply := self._send_probe(peer):
                    self._sent[reply] = peer, sent_at
        else:
            self._end_round(schedule.now)

    def _begin_round(self, now: float) -> None:
        due_at = {
            peer: max(self._due_at[peer], self._repeat_at) if peer in self._due_at else -inf for peer in self._peers
        }
        longest_due = sorted(self._peers, key=lambda peer: self._due_at.get(peer, -inf))
        due = [peer for peer in longest_due if due_at[peer] <= now][:PEERS_PER_ROUND]
        allowed_at = self._bucket_full_at - (BURST - len(due)) * SECONDS_PER_PEER
        if not due:
            self._next_at = min(due_at.values(), default=inf)
        elif now < allowed_at:
            self._next_at = allowed_at
        else:
            self._bucket_full_at = max(self._bucket_full_at, now) + len(due) * SECONDS_PER_PEER
            self._samples = {peer: [] for peer in due}
            self._probes_left = PROBES_PER_PEER
            self._next_at = now + PROBE_INTERVAL

    def _end_round(self, now: float) -> None:
        measured = {
            peer: min(rtts)
            for peer, rtts in self._samples.items()
            if len(rtts) >= MIN_REPLIES and median(rtts) - min(rtts) < MAX_QUEUEING
        }
        self.rtts = {peer: rtt for peer, rtt in self.rtts.items() if peer in self._due_at} | measured
        if self._peers and self._peers[0] in self.rtts:
            self._repeat_at = now + REPEAT_PAUSE
        self._due_at |= {peer: now + (REPEAT_AFTER if peer in self.rtts else self._retry) for peer in self._samples}
        if len(measured) < len(self._samples):
            self._retry = min(2 * self._retry, REPEAT_AFTER)
        self._samples = {}
        self._sent = {}
