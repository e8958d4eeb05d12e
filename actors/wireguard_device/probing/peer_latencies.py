"""Measures a client's RTT to the peers, from which `smeg/paths/nearest_relay.py` chooses its relay.

A *round* sends several small probes to each of some peers, seconds apart, and takes each peer's minimum. A peer is
measured once after a start or a move, and then so rarely that jitter cannot make the relay flap.
"""

from collections.abc import Callable, Mapping, Sequence
from math import inf
from statistics import median

from smeg.documents.keys import NodeKey
from smeg.util.backoff import Backoff
from smeg.util.schedule import Schedule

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
BURST = 4 * PEERS_PER_ROUND
SECONDS_PER_PEER = 3600.0
"""A token bucket for the measurements. One costs at most 2.6 kB, and a metered client uses 180 kB an hour."""


class PeerLatencies:
    """Schedules the rounds of probes, and keeps the RTT of each peer in seconds (`rtts`)."""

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
        """When to measure each peer again. Peers that were not probed since the start or move are missing."""
        self._samples: dict[NodeKey, list[float]] = {}
        """The RTTs of each peer in the running round. Empty between rounds."""
        self._sent: dict[bytes, tuple[NodeKey, float]] = {}
        """The peer and the sending time of each unanswered probe, by the expected reply."""
        self._probes_left = 0
        self._retries = Backoff(first=FIRST_RETRY, longest=REPEAT_AFTER, reset_after=inf)
        """The wait until a peer without a result is measured again."""
        self._bucket_full_at = -inf
        self._repeat_at = -inf
        """The end of the `REPEAT_PAUSE`."""
        self._next_at = -inf

    def set_peers(self, peers: Sequence[NodeKey]) -> None:
        """The live peers, in the order in which to measure them. The first is the hash's choice."""
        self._peers = peers
        if not self._samples:
            self._next_at = -inf

    def take_reply(self, packet: bytes) -> bool:
        """Returns whether the packet is an expected reply."""
        sent = self._sent.pop(packet, None)
        if sent is None:
            return False
        peer, sent_at = sent
        self._samples[peer].append(self._clock() - sent_at)
        return True

    def act(self, schedule: Schedule) -> None:
        if not schedule.is_due(self._next_at):
            return
        if not self._samples:
            self._begin_round(schedule.now)
        elif self._probes_left:
            self._send_probes(schedule.now)
        else:
            self._end_round(schedule.now)

    def _send_probes(self, now: float) -> None:
        self._probes_left -= 1
        self._next_at = now + PROBE_INTERVAL
        for peer in self._samples:
            sent_at = self._clock()
            expected_reply = self._send_probe(peer)
            if expected_reply:
                self._sent[expected_reply] = peer, sent_at

    def _next_measurement_at(self, peer: NodeKey) -> float:
        if peer not in self._due_at:
            return -inf
        return max(self._due_at[peer], self._repeat_at)

    def _begin_round(self, now: float) -> None:
        due_at = {peer: self._next_measurement_at(peer) for peer in self._peers}
        longest_due = sorted(self._peers, key=lambda peer: self._due_at.get(peer, -inf))
        due = [peer for peer in longest_due if due_at[peer] <= now][:PEERS_PER_ROUND]

        # Each peer costs one token, and the bucket regains one every `SECONDS_PER_PEER`.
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
        measured: dict[NodeKey, float] = {}
        for peer, rtts in self._samples.items():
            if len(rtts) < MIN_REPLIES:
                continue
            queueing_delay = median(rtts) - min(rtts)
            if queueing_delay < MAX_QUEUEING:
                measured[peer] = min(rtts)

        since_last_move = {peer: rtt for peer, rtt in self.rtts.items() if peer in self._due_at}
        self.rtts = since_last_move | measured
        # The relay can change only once the hash's choice has an RTT.
        if self._peers and self._peers[0] in self.rtts:
            self._repeat_at = now + REPEAT_PAUSE

        for peer in self._samples:
            pause = REPEAT_AFTER if peer in self.rtts else self._retries.next_wait
            self._due_at[peer] = now + pause
        if len(measured) < len(self._samples):
            self._retries.failed(now)
        self._samples = {}
        self._sent = {}
