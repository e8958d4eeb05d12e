"""Detects tunnels that do not answer, and schedules the failover to their members' other endpoints.

A *search* is a series of handshake attempts. It begins for a new tunnel, and for an old one that is suspected because
something was sent and nothing came back. Until a handshake succeeds, the tunnel is restarted with each candidate
endpoint in turn (`smeg/paths/member_endpoints.py`), with exponential backoff between rounds. A relayed tunnel has only
one endpoint, so its handshake is repeated for as long as the tunnel is used.

Once the first attempt has failed, the tunnel counts as *silent*, and another path is negotiated. But a few lost packets
must not move a tunnel. So while a reply is overdue, the other end is pinged through the tunnel, and any reply prevents
the suspicion. All timeouts here are for a fast link: on a slow link, an RTT allowance (margin) is added.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from math import inf

from msgspec import Struct, field

from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats, has_session
from smeg.util.backoff import Backoff

FIRST_TIMEOUT = 2.0
"""Seconds for the handshake of a new tunnel. The end with the higher key starts late, but within this time."""
RETURN_GRACE = 3.0
"""Seconds that a daemon which was down has to create its interface and complete its handshakes."""
ATTEMPT_TIMEOUT = 1.0
"""Seconds for the handshake at every further endpoint."""
STAGGER = 0.5
"""Seconds by which the end with the higher key retries later, as handshakes that cross cancel each other for 5 s."""
PAUSE = 5.0
"""Seconds before all endpoints are tried again. This time doubles with each round."""
LONGEST_PAUSE = 60.0
RELAYED_RETRIES = 6
"""Handshakes through a relay before the first pause."""
LOWER_KEY_RETRY_INTERVAL = 0.75
"""Seconds between them at the end with the lower key. The other end waits `ATTEMPT_TIMEOUT`, so they seldom cross."""
UNUSED_AFTER = 30.0
"""Seconds without packets after which handshakes through a relay stop. The next packet starts a new search."""
TUNNEL_SUSPECTED_AFTER = 2.0
"""Seconds without an answer after which a tunnel is suspected."""
LONG_TIMEOUT = 12.0
"""The same after a wrong suspicion of a peer that ignores pings. That happens if packets go in one direction only: a
peer that has nothing to send answers with an empty packet only after 10 s (KEEPALIVE_TIMEOUT of WireGuard)."""
LONG_TIMEOUT_FOR = 120.0
"""Seconds after a wrong suspicion for which `LONG_TIMEOUT` applies."""
LONGEST_QUEUE_WAIT = 4.0
"""Seconds by which a relay's suspicion is postponed at most, while it delivers the packets of other members. Then its
pings may only be waiting behind this host's own upload, in a queue that delays them by seconds and drops many."""
CONFIRM_TIMEOUT = 0.3
"""Seconds that a suspected tunnel has to complete a new handshake before it counts as silent."""
CAUTIOUS_HANDSHAKES = 4
"""This many handshakes have to fail instead of one, if the tunnel had no session to carry pings or its link is slow."""
PING_INTERVAL = 0.4
"""Seconds between two polls while an answer is overdue."""
PINGS_PER_POLL = 2
"""With `PING_INTERVAL`, ten pings precede a suspicion. At 10 % loss each way, all are lost once in ten million."""
WAKE_DELAY = 0.2
"""Seconds from the first packet until WireGuard is polled."""
BUSY_POLL = 1.5
"""Seconds between two polls while something is sent."""
HANDSHAKE_TOLERANCE = 0.5
"""Seconds by which a handshake may precede a suspicion, and still refute it."""
KEEPALIVE_BYTES = 32
"""The size of an empty packet, as WireGuard counts it. Such a packet gets no answer."""
ROUTINE_KEEPALIVES = 2
"""The most empty packets that WireGuard sends by itself between two polls."""


class Search(Struct):
    """The attempts for a tunnel that has not answered yet. A failed attempt makes it silent, until the search ends.

    If a missing reply began the search, it is `unconfirmed`, as the suspicion may be wrong. First, `extra_handshakes`
    may fail. The next handshake sets `tested_at`, and the tunnel is silent if that fails for `CONFIRM_TIMEOUT`.

    These flags are not exclusive phases. A silent search stays `unconfirmed` until a further attempt or a restart,
    because a late answer still shows that the suspicion was wrong (see `LONG_TIMEOUT`)."""

    since: float
    """When the tunnel was created, or when the first packet was sent that got no answer."""
    next_attempt_at: float
    suspected_at: float = -inf
    """Handshakes before this time do not end the search."""
    pauses: Backoff = field(default_factory=lambda: Backoff(first=PAUSE, longest=LONGEST_PAUSE, reset_after=inf))
    tried: dict[Endpoint, float] = field(default_factory=dict)
    """The endpoints that were tried in this round, and when."""
    is_silent: bool = False
    has_higher_key: bool = False
    """Whether this node has the higher key, so that the other end tries first."""
    unconfirmed: bool = False
    tested_at: float | None = None
    extra_handshakes: int = 0
    retries: int = 0
    used_at: float = -inf
    is_passive: bool = False
    """Whether there is no endpoint to try, so that only the other end can start a handshake."""

    def retry(self, now: float) -> None:
        """Repeat the handshake through a relay. It may have been lost because the relays did not agree on the path."""
        self._count_attempt(now)
        self.retries += 1
        if self.retries < RELAYED_RETRIES:
            interval = ATTEMPT_TIMEOUT if self.has_higher_key else LOWER_KEY_RETRY_INTERVAL
            self.next_attempt_at = now + interval
        else:
            self.next_attempt_at = now + self.pauses.failed(now)

    def choose(self, candidates: Iterable[Endpoint], now: float) -> Endpoint | None:
        """Record an attempt, and return its endpoint. None once all candidates were tried, which starts a pause."""
        untried = next((endpoint for endpoint in candidates if endpoint not in self.tried), None)
        self.is_passive = untried is None and not self.tried
        if untried is not None and self.unconfirmed and self.extra_handshakes:
            self.extra_handshakes -= 1
            self.next_attempt_at = now + CONFIRM_TIMEOUT
            return untried

        self._count_attempt(now)
        if untried is None:
            self.is_silent = True
            self.tried.clear()
            self.next_attempt_at = now + self.pauses.failed(now)
            return None
        self.tried[untried] = now
        self.next_attempt_at = now + ATTEMPT_TIMEOUT
        return untried

    def _count_attempt(self, now: float) -> None:
        if self.unconfirmed and self.tested_at is None:
            self.tested_at = now
        else:
            self.is_silent = True
            self.unconfirmed = False

    def is_answered(self, tunnel: PeerStats, last: PeerStats, now: float) -> bool:
        """Whether there is a new handshake or, for a passive search, data in the old session. `last`: the last poll."""
        if tunnel.age is None:
            return False
        handshake_at = now - tunnel.age
        if handshake_at > self.suspected_at - HANDSHAKE_TOLERANCE:
            return True

        exceeds_keepalives = tunnel.received > last.received + ROUTINE_KEEPALIVES * KEEPALIVE_BYTES
        has_data = exceeds_keepalives and tunnel.has_answered(last.received)
        return self.is_passive and has_data


class EndpointSearches:
    """The searches of one interface. `own` and all peers are WireGuard keys. Times are monotonic seconds."""

    def __init__(self, own: bytes, margin: TimeoutMargin[bytes]) -> None:
        self._own = own
        self._margin = margin
        self._relayed: Container[bytes] = ()
        self.pending: dict[bytes, Search] = {}
        self._last_stats: Mapping[bytes, PeerStats] = {}
        self._unanswered_since: dict[bytes, float] = {}
        self._forwarded_at: dict[bytes, float] = {}
        """When a poll last showed data that came through each relay."""
        self.force_ping: set[bytes] = set()
        """Peers that get pings after the next poll, whatever it shows, because other evidence puts them in doubt."""
        self._long_timeout_until: dict[bytes, float] = {}
        self._answers_pings: set[bytes] = set()
        """The peers that have answered a ping since their last wrong suspicion, if they had one."""
        self._busy_poll_at = inf
        """When to poll again because something was sent."""
        self.to_ping: list[bytes] = []
        """The peers that should get a ping through the tunnel after the last poll, once for each ping."""

    def set_peers(self, peers: Collection[bytes], relayed: Container[bytes]) -> None:
        """Forget all peers but these. `relayed`: those that are reached through relays."""
        self._relayed = relayed
        for by_peer in (self.pending, self._unanswered_since, self._forwarded_at, self._long_timeout_until):
            for key in [key for key in by_peer if key not in peers]:
                del by_peer[key]
        self._answers_pings = {key for key in self._answers_pings if key in peers}

    def note_ping_reply(self, key: bytes) -> None:
        """Pings keep the tunnel of this peer from a wrong suspicion, so it needs no `LONG_TIMEOUT`."""
        self._answers_pings.add(key)
        self._long_timeout_until.pop(key, None)

    def begin(self, peers: Mapping[bytes, Endpoint], now: float, unreachable: Container[bytes] = ()) -> None:
        """Begin searches for the handshakes started at these endpoints. Those of `unreachable` peers fail at once."""
        for key, endpoint in peers.items():
            if key in self._relayed:
                timeout = ATTEMPT_TIMEOUT + self._stagger(key)
            elif key in unreachable:
                timeout = 0.0
            else:
                timeout = FIRST_TIMEOUT + self._stagger(key)
            self._ensure_search(key, Search(since=now, next_attempt_at=now + timeout, tried={endpoint: now}))

    def _ensure_search(self, key: bytes, search: Search) -> Search:
        search.has_higher_key = self._own > key
        return self.pending.setdefault(key, search)

    def _stagger(self, key: bytes) -> float:
        return STAGGER if self._own > key else 0.0

    def restart(self, peers: Mapping[bytes, Endpoint], now: float) -> None:
        """Begin the searches anew for tunnels that were restarted at these endpoints."""
        for key, endpoint in peers.items():
            search = self._ensure_search(key, Search(since=now, next_attempt_at=now))
            search.next_attempt_at = now + FIRST_TIMEOUT
            search.tried = {endpoint: now}
            search.unconfirmed = False
            search.pauses.succeeded()

    def suspect(self, keys: Iterable[bytes], now: float) -> None:
        """Test these tunnels at once, because there is other evidence that they are broken."""
        for key in keys:
            self._ensure_search(key, Search(since=now, next_attempt_at=now, suspected_at=now))

    def mark_all_silent(self) -> None:
        """No peer answers by UDP. Count the tunnels as silent without waiting for the first attempt of each."""
        for search in self.pending.values():
            search.is_silent = True

    def note_response_from(self, key: bytes, endpoint: Endpoint, now: float) -> None:
        """The peer has answered a test packet at this endpoint. Try it now, if it was not tried yet."""
        if key in self.pending and endpoint not in self.pending[key].tried:
            self.pending[key].next_attempt_at = now

    def retry_by(self, keys: Iterable[bytes], at: float) -> None:
        for key in self.pending.keys() & keys:
            self.pending[key].next_attempt_at = min(self.pending[key].next_attempt_at, at)

    def forget_failures(self, keys: Iterable[bytes], now: float) -> None:
        """Reset the backoff and the long timeout of these tunnels, because they may have another path now."""
        for key in keys:
            self._long_timeout_until.pop(key, None)
            search = self.pending.get(key)
            if search is not None and search.is_silent:
                search.tried.clear()
                search.pauses.succeeded()
                search.next_attempt_at = min(search.next_attempt_at, now + self._stagger(key))

    def forget(self, keys: Iterable[bytes]) -> None:
        """Drop the searches of these tunnels, because they take another path now."""
        for key in keys:
            self.pending.pop(key, None)
            self._unanswered_since.pop(key, None)

    def update(
        self,
        stats: Mapping[bytes, PeerStats],
        now: float,
        used: Container[bytes] = (),
        keepalives: Mapping[bytes, int] | None = None,
        is_quiet: bool = False,
    ) -> list[bytes]:
        """Evaluate a poll. Returns the peers whose searches an answer has ended.

        `used`: peers for which this host had packets, even if WireGuard has not sent them. `keepalives`: the number of
        keepalives that this daemon has made WireGuard send to each peer since the last poll. `is_quiet`: only the
        daemon's own packets have passed, and the next other packet causes a poll."""
        answered = self._end_answered(stats, now)

        self._busy_poll_at = inf
        for key, tunnel in stats.items():
            last = self._last_stats.get(key)
            extra_keepalives = keepalives.get(key, 0) if keepalives else 0
            has_sent = key in used or (last is not None and self._has_sent_data(key, tunnel, last, extra_keepalives))
            if has_sent and not is_quiet:
                self._busy_poll_at = now + BUSY_POLL
            has_answered = has_session(tunnel) if last is None else tunnel.has_answered(last.received)
            if has_answered:
                self._unanswered_since.pop(key, None)
            elif has_sent:
                self._unanswered_since.setdefault(key, now)
            if key in self._relayed:
                self._track_relayed_handshake(key, tunnel, key in used, now)
                self._note_forwarding(key, tunnel, now)

        in_doubt = dict.fromkeys(sorted(self.force_ping & stats.keys()), now)
        self._unanswered_since = in_doubt | self._unanswered_since
        self._last_stats = stats
        self.force_ping = set()
        self._ping_or_suspect_unanswered(now)
        return answered

    def _has_sent_data(self, key: bytes, tunnel: PeerStats, last: PeerStats, extra_keepalives: int) -> bool:
        if tunnel.sent <= last.sent + KEEPALIVE_BYTES * (ROUTINE_KEEPALIVES + extra_keepalives):
            return False
        # The responder of a relayed handshake leaves the retries to the initiator. Its own would cancel them.
        is_responder = key in self._relayed and not has_session(tunnel) and tunnel.received != last.received
        return not is_responder

    def _end_answered(self, stats: Mapping[bytes, PeerStats], now: float) -> list[bytes]:
        """End the searches of peers that have answered or are gone. Returns those that have answered."""
        ended = []
        for key, search in self.pending.items():
            if key not in stats or search.is_answered(stats[key], self._last_stats.get(key, stats[key]), now):
                ended.append(key)
            elif now >= self._silent_at(key, search):
                search.is_silent = True

        for key in ended:
            search = self.pending.pop(key)
            if search.unconfirmed:
                self._note_wrong_suspicion(key, now)
        return [key for key in ended if key in stats]

    def _note_wrong_suspicion(self, key: bytes, now: float) -> None:
        if key in self._answers_pings:
            # The path had a short fault, or a new firewall drops pings. In the first case, another reply follows.
            self._answers_pings.remove(key)
        else:
            self._long_timeout_until[key] = now + LONG_TIMEOUT_FOR

    def end_unused(self, used: Container[bytes], now: float) -> list[bytes]:
        """End the searches through relays whose tunnels nobody needs any more. Returns these peers."""
        relayed = {key: search for key, search in self.pending.items() if key in self._relayed}
        for key, search in relayed.items():
            search.used_at = now if key in used else max(search.used_at, search.since)
        unused = [key for key, search in relayed.items() if now >= search.used_at + UNUSED_AFTER]
        self.forget(unused)
        return unused

    def _track_relayed_handshake(self, key: bytes, tunnel: PeerStats, is_used: bool, now: float) -> None:
        search = self.pending.get(key)
        last = self._last_stats.get(key)
        if search is not None and last is not None and tunnel.received > last.received:
            # The other end has started a handshake, which a retry would destroy.
            search.next_attempt_at = max(search.next_attempt_at, now + CONFIRM_TIMEOUT)
        if search is None and is_used and not has_session(tunnel):
            # A packet has started a handshake. If the other end has started one too, both fail.
            retry_at = now + ATTEMPT_TIMEOUT - WAKE_DELAY + self._stagger(key)
            self._ensure_search(key, Search(since=now, next_attempt_at=retry_at, suspected_at=now))

    def _note_forwarding(self, key: bytes, tunnel: PeerStats, now: float) -> None:
        last = self._last_stats.get(key)
        if last is None or not tunnel.has_answered(last.received):
            return
        relays = self._margin.relays_to(key)
        if relays is not None:
            first_relay, _ = relays
            self._forwarded_at[first_relay] = now

    def is_forwarding(self, key: bytes, now: float) -> bool:
        """Whether this peer, as a relay, has just delivered the data of another member."""
        return now < self._forwarded_at.get(key, -inf) + TUNNEL_SUSPECTED_AFTER

    def _timeout_begins_at(self, key: bytes, unanswered_since: float) -> float:
        forwarded_at = self._forwarded_at.get(key, -inf)
        # Forwarding does not prove that the relay still has the session of its own tunnel, so the wait is limited.
        postponed_until = min(forwarded_at, unanswered_since + LONGEST_QUEUE_WAIT)
        return max(unanswered_since, postponed_until)

    def _ping_or_suspect_unanswered(self, now: float) -> None:
        self.to_ping = []
        for key, since in self._unanswered_since.items():
            if key in self.pending:
                continue
            has_long_timeout = now < self._long_timeout_until.get(key, -inf)
            timeout = LONG_TIMEOUT if has_long_timeout else TUNNEL_SUSPECTED_AFTER
            begins_at = self._timeout_begins_at(key, since)
            due = begins_at + timeout + self._margin_of(key)
            can_ping = has_session(self._last_stats.get(key))
            if now >= due:
                self._begin_unconfirmed_search(key, since, can_ping, now)
                continue
            self._busy_poll_at = min(self._busy_poll_at, due)

            is_time_to_ping = now < begins_at + TUNNEL_SUSPECTED_AFTER
            if not can_ping or not is_time_to_ping:
                continue
            is_first_ping = now == since
            if is_first_ping or not self._relay_lag_of(key):
                self.to_ping += [key] * PINGS_PER_POLL
                self._busy_poll_at = min(self._busy_poll_at, now + PING_INTERVAL)

    def _begin_unconfirmed_search(self, key: bytes, since: float, can_ping: bool, now: float) -> None:
        search = Search(since, next_attempt_at=now, suspected_at=now, unconfirmed=True)
        is_link_slow = bool(self._margin_of(key))
        if is_link_slow or not can_ping:
            search.extra_handshakes = CAUTIOUS_HANDSHAKES - 1
        self._ensure_search(key, search)

    @property
    def silent(self) -> dict[bytes, Search]:
        return {key: search for key, search in self.pending.items() if search.is_silent}

    @property
    def is_busy(self) -> bool:
        """Whether something was sent recently."""
        return self._busy_poll_at < inf

    def due(self, now: float) -> dict[bytes, Search]:
        return {key: search for key, search in self.pending.items() if self._retry_at(key, search) <= now}

    def next_poll(self) -> float:
        """When these searches need the next poll of WireGuard, or `inf`."""
        due = (min(self._retry_at(key, search), self._silent_at(key, search)) for key, search in self.pending.items())
        return min((self._busy_poll_at, *due))

    def _margin_of(self, key: bytes) -> float:
        return self._margin.through_peers(key) if key in self._relayed else self._margin.of(key)

    def _relay_lag_of(self, key: bytes) -> float:
        """The seconds by which overloaded relays are behind with their work. They would only queue repeated pings."""
        return self._margin.peer_lag if key in self._relayed else 0.0

    def _retry_at(self, key: bytes, search: Search) -> float:
        """When the next attempt is due. The margin is doubled at one end, so that handshakes do not cross. Each retry
        cancels the previous handshake, so a lagging relay gets more time with each."""
        lag_allowance = self._relay_lag_of(key) * min(search.retries, RELAYED_RETRIES)
        margin = self._margin_of(key)
        if search.has_higher_key:
            margin *= 2
        return search.next_attempt_at + margin + lag_allowance

    def _silent_at(self, key: bytes, search: Search) -> float:
        """When a suspected tunnel counts as silent, because its new handshakes were not answered."""
        if search.tested_at is None or search.is_silent:
            return inf
        return search.tested_at + CONFIRM_TIMEOUT + self._margin_of(key)
