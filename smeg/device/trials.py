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
from smeg.model.device import Handshake
from smeg.model.slack import Slack

FIRST = 2.0
"""seconds that a new tunnel has to shake hands. The end with the higher key starts 1.5 s after the other. This and the
times below are for a fast line. On a slow line `slack` is added."""
EACH = 1.0
"""seconds that every further endpoint has to answer."""
RELAYED_RETRIES = 5
"""handshakes through a relay that follow each other without a pause."""
NOTICED = 0.2
"""seconds from the first packet until the actor reads WireGuard's state."""
APART = 0.5
"""seconds between the attempts of the two ends, because handshakes that cross undo each other for 5 s."""
PAUSE, LONGEST_PAUSE = 5.0, 60.0
"""seconds before all endpoints are tried again, and the upper limit of this time. It doubles each time."""
SUSPECT, SURE = 2.0, 12.0
"""seconds without an answer after which a tunnel is suspected, and after which it is suspected even if an earlier
suspicion was wrong.

A peer that receives something and has nothing to send answers with an empty packet after 10 s (KEEPALIVE_TIMEOUT of
WireGuard). So a tunnel with traffic in one direction is suspected wrongly once, and then only after the longer time.
"""
CONFIRM = 0.3
"""seconds that a suspected tunnel has to complete a new handshake before it counts as silent."""
BUSY = 1.5
"""seconds between two looks while something is sent."""
TRUST = 120.0
"""seconds after a wrong suspicion for which a tunnel is suspected only after the longer time."""
RECENT = 0.5
"""seconds by which a handshake may be older than it has to be, and still count."""
SESSION = 180.0
"""seconds after a handshake for which its session may be used (REJECT_AFTER_TIME of WireGuard)."""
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
    told: bool = False
    """Whether the tunnel counts as silent. It does not before the time for the first answer is over."""
    second: bool = False
    """Whether the other end tries first."""
    mistaken: bool = False
    """Whether the suspicion may be wrong. The next attempt will show it."""
    tested_at: float = inf
    """When the first handshake after the suspicion was started."""
    retries: int = 0

    def retry(self, now: float) -> None:
        """Repeat the handshake through a relay. It may have been lost because the relays did not agree on the path."""
        self._attempt(now)
        self.retries += 1
        self.at = now + APART * self.second + (EACH if self.retries < RELAYED_RETRIES else self.pauses.failed(now))

    def choose(self, candidates: Iterable[Endpoint], now: float) -> Endpoint | None:
        """The next endpoint to try. None if all have been tried lately."""
        self._attempt(now)
        fresh = next((endpoint for endpoint in candidates if endpoint not in self.tried), None)
        if fresh is None:
            self.told = True
            self.tried.clear()
            self.at = now + self.pauses.failed(now)
            return None
        self.tried[fresh] = now
        self.at = now + EACH
        return fresh

    def _attempt(self, now: float) -> None:
        if self.mistaken and self.tested_at == inf:
            self.tested_at = now
        else:
            self.told, self.mistaken = True, False


class Trials:
    """The tunnels of one interface, by WireGuard key. Times are monotonic seconds."""

    def __init__(self, own: bytes, slack: Slack[bytes] | None = None) -> None:
        """`own`: this node's WireGuard key."""
        self._own = own
        self._relayed: Container[bytes] = ()
        self._slack = slack or Slack[bytes]()
        self.open: dict[bytes, Trial] = {}
        self._seen: Mapping[bytes, Handshake] = {}
        self._unanswered: dict[bytes, float] = {}
        """Since when packets have been sent to a peer without any coming back."""
        self._trusted: dict[bytes, float] = {}
        self._busy_until = inf
        """When to look again because something was sent. `inf` if nothing was."""

    def begin(self, peers: Mapping[bytes, Endpoint | None], now: float, hopeless: Container[bytes] = ()) -> None:
        """Handshakes with these peers were started at these endpoints. No answer is awaited from `hopeless` ones."""
        for key, endpoint in peers.items():
            if endpoint is not None and key not in self.open:
                second = self._own > key
                wait = (EACH if key in self._relayed else FIRST) + APART * second
                first = now if key in hopeless and key not in self._relayed else now + wait
                self.open[key] = Trial(now, first, tried={endpoint: now}, second=second)

    def again(self, peers: Mapping[bytes, Endpoint], now: float) -> None:
        """These peers were removed and made again, to shake hands at other endpoints."""
        for key, endpoint in peers.items():
            trial = self.open.setdefault(key, Trial(now, now))
            trial.at, trial.tried, trial.mistaken = now + FIRST, {endpoint: now}, False
            trial.pauses.succeeded()

    def tell(self) -> None:
        """No peer answers. Count the tunnels as silent at once, without waiting until the first chance of each is
        over."""
        for trial in self.open.values():
            trial.told = True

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

    def doubt(self, keys: Iterable[bytes], now: float) -> None:
        """Other members say that these tunnels do not answer: try them."""
        for key in keys:
            self.open.setdefault(key, Trial(now, now, counts_from=now))

    def hear(
        self,
        seen: Mapping[bytes, Handshake],
        now: float,
        talked: Container[bytes] = (),
        keepalives: Mapping[bytes, int] | None = None,
    ) -> list[bytes]:
        """Take in what WireGuard reports of all peers. Returns the suspected ones that have answered. `talked`: peers
        for which this host had packets, even if WireGuard has not sent them. `keepalives`: the number of additional
        keepalives that were sent to each. They get no answer."""
        before, self._seen = self._seen, seen
        over = [key for key, trial in self.open.items() if key not in seen or _answered(seen[key], trial, now)]
        for key in over:
            if self.open.pop(key).mistaken:
                self._trusted[key] = now + TRUST
        for key, trial in self.open.items():
            trial.told |= now >= self._silent_at(key, trial)
        self._busy_until = inf
        for key, tunnel in seen.items():
            last = before.get(key)
            idle_bytes = KEEPALIVE_BYTES * (2 + (keepalives.get(key, 0) if keepalives else 0))
            sends = last is not None and (tunnel.sent > last.sent + idle_bytes or key in talked)
            if sends:
                self._busy_until = now + BUSY
            if last is None or tunnel.has_answered(last.received):
                self._unanswered.pop(key, None)
            elif sends:
                self._unanswered.setdefault(key, now)
            if key in talked and key in self._relayed and key not in self.open and not has_session(tunnel):
                # A packet has started a handshake. If the other end has started one too, both fail.
                self.open[key] = Trial(
                    now, now + EACH - NOTICED + APART * (self._own > key), now, second=self._own > key
                )
        for key, since in self._unanswered.items():
            due = since + (SURE if now < self._trusted.get(key, -inf) else SUSPECT) + self._slack.of(key)
            if key not in self.open and now >= due:
                self.open[key] = Trial(since, now, counts_from=now, second=self._own > key, mistaken=True)
            elif key not in self.open:
                self._busy_until = min(self._busy_until, due)
        return [key for key in over if key in seen]

    @property
    def silent(self) -> dict[bytes, Trial]:
        """The tunnels that count as silent, by WireGuard key."""
        return {key: trial for key, trial in self.open.items() if trial.told}

    @property
    def busy(self) -> bool:
        """Whether something was sent lately."""
        return self._busy_until < inf

    def due(self, now: float) -> list[bytes]:
        """The peers for which another endpoint is to be tried now."""
        return [key for key, trial in self.open.items() if self._due_at(key, trial) <= now]

    def _due_at(self, key: bytes, trial: Trial) -> float:
        """When a trial is due. It is later on a slow line, and later still at one of the two ends, so that handshakes
        do not cross."""
        return trial.at + self._slack.of(key) * (2 if trial.second else 1)

    def next_look(self) -> float:
        """When to read the state of WireGuard again, if that is before the usual time."""
        due = (min(self._due_at(key, trial), self._silent_at(key, trial)) for key, trial in self.open.items())
        return min((self._busy_until, *due))

    def _silent_at(self, key: bytes, trial: Trial) -> float:
        """When a suspected tunnel counts as silent, because the first new handshake was not answered."""
        return trial.tested_at + CONFIRM + self._slack.of(key) if not trial.told else inf


def has_session(tunnel: Handshake | None) -> bool:
    return tunnel is not None and tunnel.age is not None and tunnel.age < SESSION


def _answered(tunnel: Handshake, trial: Trial, now: float) -> bool:
    return tunnel.age is not None and now - tunnel.age > trial.counts_from - RECENT
