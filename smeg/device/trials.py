"""Notices when a tunnel does not answer, and decides when to try another endpoint for it.

A new tunnel has to shake hands soon. An old one is suspected when something was sent and nothing came back. Then its
endpoints are tried in turn: quickly while there are new ones, then less and less often, for as long as the member
lives. A peer that is removed and made again shakes hands within a round trip. One that is only given another endpoint
takes 5 s.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from math import inf

from smeg.backoff import Backoff
from smeg.documents.endpoints import Endpoint
from smeg.model.device import PeerStats
from smeg.model.slack import Slack

FIRST_TIMEOUT = 2.0
"""Seconds that a new tunnel has to shake hands. The end with the higher key starts 1.5 s after the other. This and the
times below are for a fast line. On a slow line `slack` is added."""
ATTEMPT_TIMEOUT = 1.0
"""Seconds that every further endpoint has to answer."""
RELAYED_RETRIES, RETRY_INTERVALS = 6, (0.75, 1.0)
"""Handshakes through a relay before the first pause, and the seconds between them at the ends with the lower and the
higher key. These differ, so that handshakes do not cross again and again."""
WAKE_DELAY = 0.2
"""Seconds from the first packet until the actor reads WireGuard's state."""
STAGGER = 0.5
"""Seconds between the attempts of the two ends, because handshakes that cross undo each other for 5 s."""
PAUSE, LONGEST_PAUSE = 5.0, 60.0
"""Seconds before all endpoints are tried again, and the upper limit of this time. It doubles each time."""
TUNNEL_SUSPECTED_AFTER, TRUSTED_TUNNEL_SUSPECTED_AFTER = 2.0, 12.0
"""Seconds without an answer after which a tunnel is suspected: usually, and after a suspicion that was wrong.

A peer that receives something and has nothing to send answers with an empty packet after 10 s (KEEPALIVE_TIMEOUT of
WireGuard). So a tunnel with traffic in one direction is suspected wrongly once, and then only after the longer time.
"""
CONFIRM_TIMEOUT = 0.3
"""Seconds that a suspected tunnel has to complete a new handshake before it counts as silent."""
BUSY_POLL = 1.5
"""Seconds between two polls while something is sent."""
TRUST_FOR = 120.0
"""Seconds after a wrong suspicion for which a tunnel is suspected only after the longer time."""
TOLERANCE = 0.5
"""Seconds by which a handshake may be older than it has to be, and still count."""
SESSION_LIFETIME = 180.0
"""Seconds after a handshake for which its session may be used (REJECT_AFTER_TIME of WireGuard)."""
KEEPALIVE_BYTES = 32
"""The size of an empty packet, as WireGuard counts it. Such a packet gets no answer."""


@dataclass(slots=True)
class Trial:
    """A tunnel that does not answer."""

    since: float
    """When the tunnel was made, or when the first packet was sent that got no answer."""
    at: float
    """When the tunnel has to have answered. Then the next endpoint is tried."""
    counts_from: float = -inf
    """Handshakes before this time do not count."""
    pauses: Backoff = field(default_factory=lambda: Backoff(None, PAUSE, LONGEST_PAUSE, inf))
    tried: dict[Endpoint, float] = field(default_factory=dict)
    """The endpoints that were tried in this round, and when."""
    is_silent: bool = False
    """Whether the tunnel counts as silent. It does not before the time for the first answer is over."""
    has_higher_key: bool = False
    """Whether the other end tries first."""
    unconfirmed: bool = False
    """Whether the suspicion may be wrong. The next attempt will show it."""
    tested_at: float = inf
    """When the first handshake after the suspicion was started."""
    retries: int = 0

    def retry(self, now: float) -> None:
        """Repeat the handshake through a relay. It may have been lost because the relays did not agree on the path."""
        self._attempt(now)
        self.retries += 1
        soon = self.retries < RELAYED_RETRIES
        self.at = now + (RETRY_INTERVALS[self.has_higher_key] if soon else self.pauses.failed(now))

    def choose(self, candidates: Iterable[Endpoint], now: float) -> Endpoint | None:
        """The next endpoint to try. None if all have been tried recently."""
        self._attempt(now)
        fresh = next((endpoint for endpoint in candidates if endpoint not in self.tried), None)
        if fresh is None:
            self.is_silent = True
            self.tried.clear()
            self.at = now + self.pauses.failed(now)
            return None
        self.tried[fresh] = now
        self.at = now + ATTEMPT_TIMEOUT
        return fresh

    def _attempt(self, now: float) -> None:
        if self.unconfirmed and self.tested_at == inf:
            self.tested_at = now
        else:
            self.is_silent, self.unconfirmed = True, False


class EndpointTrials:
    """The tunnels of one interface, by WireGuard key. Times are monotonic seconds."""

    def __init__(self, own: bytes, slack: Slack[bytes] | None = None) -> None:
        """`own`: this node's WireGuard key."""
        self._own = own
        self._relayed: Container[bytes] = ()
        self._slack = slack or Slack[bytes]()
        self.open: dict[bytes, Trial] = {}
        self._stats: Mapping[bytes, PeerStats] = {}
        self._unanswered: dict[bytes, float] = {}
        """Since when packets have been sent to a peer without any coming back."""
        self._trusted: dict[bytes, float] = {}
        self._busy_until = inf
        """When to poll again because something was sent. `inf` if nothing was."""

    def begin(self, peers: Mapping[bytes, Endpoint | None], now: float, hopeless: Container[bytes] = ()) -> None:
        """Handshakes with these peers were started at these endpoints. No answer is awaited from `hopeless` ones."""
        for key, endpoint in peers.items():
            if endpoint is not None and key not in self.open:
                second = self._own > key
                wait = (ATTEMPT_TIMEOUT if key in self._relayed else FIRST_TIMEOUT) + STAGGER * second
                first = now if key in hopeless and key not in self._relayed else now + wait
                self.open[key] = Trial(now, first, tried={endpoint: now}, has_higher_key=second)

    def restart(self, peers: Mapping[bytes, Endpoint], now: float) -> None:
        """These peers were removed and made again, to shake hands at other endpoints."""
        for key, endpoint in peers.items():
            trial = self.open.setdefault(key, Trial(now, now))
            trial.at, trial.tried, trial.unconfirmed = now + FIRST_TIMEOUT, {endpoint: now}, False
            trial.pauses.succeeded()

    def mark_all_silent(self) -> None:
        """No peer answers. Count the tunnels as silent at once, without waiting until the first chance of each is
        over."""
        for trial in self.open.values():
            trial.is_silent = True

    def found(self, key: bytes, endpoint: Endpoint, now: float) -> None:
        """The member answers at this endpoint. Try it now, if it was not tried yet."""
        if key in self.open and endpoint not in self.open[key].tried:
            self.open[key].at = now

    def hurry(self, keys: Iterable[bytes], now: float) -> None:
        """Make the next attempt for these tunnels at once."""
        for key in self.open.keys() & keys:
            self.open[key].at = min(self.open[key].at, now)

    def keep(self, peers: Mapping[bytes, object], relayed: Container[bytes]) -> None:
        """Forget all peers but these, which are on the interface. `relayed`: those behind relays."""
        self._relayed = relayed
        for known in (self.open, self._unanswered, self._trusted):
            for key in known.keys() - peers.keys():
                known.pop(key, None)

    def forget(self, keys: Iterable[bytes]) -> None:
        """These tunnels take another path now, so earlier failures do not count."""
        for key in keys:
            self.open.pop(key, None)
            self._unanswered.pop(key, None)

    def suspect(self, keys: Iterable[bytes], now: float) -> None:
        """There is other evidence that these tunnels are broken. Test them at once."""
        for key in keys:
            self.open.setdefault(key, Trial(now, now, counts_from=now))

    def update(
        self,
        stats: Mapping[bytes, PeerStats],
        now: float,
        talked: Container[bytes] = (),
        keepalives: Mapping[bytes, int] | None = None,
    ) -> list[bytes]:
        """Take in what WireGuard reports of all peers. Returns the suspected ones that have answered. `talked`: peers
        for which this host had packets, even if WireGuard has not sent them. `keepalives`: the number of additional
        keepalives that were sent to each. They get no answer."""
        before, self._stats = self._stats, stats
        over = [key for key, trial in self.open.items() if key not in stats or _answered(stats[key], trial, now)]
        for key in over:
            if self.open.pop(key).unconfirmed:
                self._trusted[key] = now + TRUST_FOR
        for key, trial in self.open.items():
            trial.is_silent |= now >= self._silent_at(key, trial)
        self._busy_until = inf
        for key, tunnel in stats.items():
            last = before.get(key)
            idle_bytes = KEEPALIVE_BYTES * (2 + (keepalives.get(key, 0) if keepalives else 0))
            sends = last is not None and (tunnel.sent > last.sent + idle_bytes or key in talked)
            if sends:
                self._busy_until = now + BUSY_POLL
            if last is None or tunnel.has_answered(last.received):
                self._unanswered.pop(key, None)
            elif sends:
                self._unanswered.setdefault(key, now)
            if key in self.open and key in self._relayed and last is not None and tunnel.received > last.received:
                # The other end has started a handshake, which a retry would destroy.
                self.open[key].at = max(self.open[key].at, now + CONFIRM_TIMEOUT)
            if key in talked and key in self._relayed and key not in self.open and not has_session(tunnel):
                # A packet has started a handshake. If the other end has started one too, both fail.
                higher = self._own > key
                retry_at = now + ATTEMPT_TIMEOUT - WAKE_DELAY + STAGGER * higher
                self.open[key] = Trial(now, retry_at, counts_from=now, has_higher_key=higher)
        for key, since in self._unanswered.items():
            timeout = TRUSTED_TUNNEL_SUSPECTED_AFTER if now < self._trusted.get(key, -inf) else TUNNEL_SUSPECTED_AFTER
            due = since + timeout + self._slack.of(key)
            if key not in self.open and now >= due:
                self.open[key] = Trial(since, now, counts_from=now, has_higher_key=self._own > key, unconfirmed=True)
            elif key not in self.open:
                self._busy_until = min(self._busy_until, due)
        return [key for key in over if key in stats]

    @property
    def silent(self) -> dict[bytes, Trial]:
        """The tunnels that count as silent, by WireGuard key."""
        return {key: trial for key, trial in self.open.items() if trial.is_silent}

    @property
    def busy(self) -> bool:
        """Whether something was sent recently."""
        return self._busy_until < inf

    def due(self, now: float) -> list[bytes]:
        """The peers for which another endpoint is to be tried now."""
        return [key for key, trial in self.open.items() if self._due_at(key, trial) <= now]

    def _due_at(self, key: bytes, trial: Trial) -> float:
        """When a trial is due. It is later on a slow line, and later still at one of the two ends, so that handshakes
        do not cross."""
        return trial.at + self._slack.of(key) * (2 if trial.has_higher_key else 1)

    def next_poll(self) -> float:
        """When to read the state of WireGuard again, if that is before the usual time."""
        due = (min(self._due_at(key, trial), self._silent_at(key, trial)) for key, trial in self.open.items())
        return min((self._busy_until, *due))

    def _silent_at(self, key: bytes, trial: Trial) -> float:
        """When a suspected tunnel counts as silent, because the first new handshake was not answered."""
        return trial.tested_at + CONFIRM_TIMEOUT + self._slack.of(key) if not trial.is_silent else inf


def has_session(tunnel: PeerStats | None) -> bool:
    return tunnel is not None and tunnel.age is not None and tunnel.age < SESSION_LIFETIME


def _answered(tunnel: PeerStats, trial: Trial, now: float) -> bool:
    return tunnel.age is not None and now - tunnel.age > trial.counts_from - TOLERANCE
