"""A search finds an endpoint that answers, at a limited rate, and leaves a working tunnel alone."""

from dataclasses import dataclass, field
from itertools import pairwise
from math import inf

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.paths.endpoint_search import (
    ATTEMPT_TIMEOUT,
    FIRST_TIMEOUT,
    LONG_TIMEOUT,
    LONGEST_PAUSE,
    TUNNEL_SUSPECTED_AFTER,
    WAKE_DELAY,
    EndpointSearches,
)
from tests.helpers.builders import QUICK

OWN, PEER = b"a" * 32, b"b" * 32
ENDPOINTS = [Endpoint("192.0.2.1", port) for port in range(1, 6)]


@dataclass
class Tunnel:
    """A device with one peer. Only some endpoints of the peer answer."""

    answering: set[Endpoint]
    searches: EndpointSearches = field(default_factory=lambda: EndpointSearches(OWN, TimeoutMargin()))
    now: float = 0.0
    shaken_at: float | None = None
    received: int = 0
    sent: int = 0
    made: list[tuple[float, Endpoint]] = field(default_factory=list)

    def make(self, endpoint: Endpoint) -> None:
        self.made.append((self.now, endpoint))
        self.received = self.sent = 0
        self.shaken_at = self.now if endpoint in self.answering else None

    def run(self, seconds: float, sends: bool = False, answered: bool = True) -> None:
        """Poll whenever a poll is due, and at least every 5 s."""
        end = self.now + seconds
        while True:
            self.now = min(self.searches.next_poll(), self.now + 5.0, end)
            self.sent += 1000 * sends
            self.received += 1000 * (sends and answered and self.shaken_at is not None)
            age = self.now - self.shaken_at if self.shaken_at is not None else None
            self.searches.update({PEER: PeerStats(self.made[-1][1], age, self.received, self.sent)}, self.now)
            for key in self.searches.due(self.now):
                endpoint = self.searches.pending[key].choose(ENDPOINTS, self.now)
                if endpoint is not None:
                    self.make(endpoint)
            if self.now >= end:
                return


def new(answering: set[Endpoint]) -> Tunnel:
    tunnel = Tunnel(answering)
    tunnel.make(ENDPOINTS[0])
    tunnel.searches.begin({PEER: ENDPOINTS[0]}, 0.0)
    return tunnel


@QUICK
@given(st.sets(st.sampled_from(ENDPOINTS), min_size=1))
def test_an_endpoint_that_answers_is_found_by_the_first_round(answering: set[Endpoint]) -> None:
    tunnel = new(answering)
    tunnel.run(FIRST_TIMEOUT + len(ENDPOINTS) * ATTEMPT_TIMEOUT)
    assert tunnel.made[-1][1] in answering
    assert not tunnel.searches.pending
    before = len(tunnel.made)
    tunnel.run(600.0, sends=True)
    assert len(tunnel.made) == before, "it answers"


def test_where_nothing_answers_the_rounds_become_rare_and_never_end() -> None:
    tunnel = new(set())
    tunnel.run(3600.0)
    last = [at for at, _ in tunnel.made if at > 3600.0 - 2 * LONGEST_PAUSE]
    assert len(ENDPOINTS) <= len(last) <= 3 * len(ENDPOINTS)
    assert tunnel.searches.pending[PEER].is_silent
    tunnel.answering = {ENDPOINTS[3]}
    tunnel.run(LONGEST_PAUSE + 6 * ATTEMPT_TIMEOUT)
    assert not tunnel.searches.pending


def test_a_tunnel_that_falls_silent_is_tried_elsewhere_and_traffic_in_one_direction_is_not_for_long() -> None:
    tunnel = new({ENDPOINTS[0]})
    tunnel.run(60.0, sends=True)
    tunnel.answering = {ENDPOINTS[2]}
    tunnel.shaken_at = None
    tunnel.run(5.0 + TUNNEL_SUSPECTED_AFTER + 4 * ATTEMPT_TIMEOUT, sends=True)
    assert tunnel.made[-1][1] == ENDPOINTS[2]
    tunnel.run(300.0)
    before = len(tunnel.made)
    tunnel.answering = set(ENDPOINTS)
    tunnel.run(9.0, sends=True, answered=False)
    assert len(tunnel.made) == before + 1, "it was suspected once, and shook hands"


def test_at_a_new_address_a_search_does_not_wait_for_the_end_of_its_pause() -> None:
    tunnel = new(set())
    tunnel.run(300.0)
    while tunnel.searches.pending[PEER].tried:
        tunnel.run(1.0)
    tunnel.answering = {ENDPOINTS[1]}
    tunnel.searches.forget_failures([PEER], tunnel.now)
    tunnel.run(3 * ATTEMPT_TIMEOUT)
    assert not tunnel.searches.pending


def test_at_a_new_address_a_wrong_suspicion_from_before_does_not_delay_the_next() -> None:
    tunnel = new({ENDPOINTS[0]})
    tunnel.run(20.0, sends=True, answered=False)
    tunnel.run(5.0, sends=True)
    tunnel.answering = set()
    tunnel.searches.forget_failures([PEER], tunnel.now)
    tunnel.run(3 * TUNNEL_SUSPECTED_AFTER, sends=True, answered=False)
    assert tunnel.searches.silent


@pytest.mark.parametrize("reply_is_late", [False, True])
def test_a_short_fault_does_not_delay_the_next_suspicion_of_a_peer_that_answers_pings(reply_is_late: bool) -> None:
    tunnel = new({ENDPOINTS[0]})
    tunnel.run(5.0, sends=True)
    if not reply_is_late:
        tunnel.searches.note_ping_reply(PEER)
    while len(tunnel.made) == 1:
        tunnel.run(0.1, sends=True, answered=False)
    tunnel.run(1.0, sends=True)
    if reply_is_late:
        tunnel.searches.note_ping_reply(PEER)
    tunnel.answering = set()
    tunnel.run(3 * TUNNEL_SUSPECTED_AFTER, sends=True, answered=False)
    assert tunnel.searches.silent


def test_one_way_traffic_to_a_peer_that_has_begun_to_ignore_pings_restarts_the_tunnel_only_twice() -> None:
    tunnel = new({ENDPOINTS[0]})
    tunnel.searches.note_ping_reply(PEER)
    tunnel.run(LONG_TIMEOUT + TUNNEL_SUSPECTED_AFTER, sends=True, answered=False)
    assert len(tunnel.made) == 1 + 2


def test_a_tunnel_whose_silence_was_real_is_suspected_as_soon_the_next_time() -> None:
    tunnel = new({ENDPOINTS[0]})
    for _ in range(2):
        tunnel.run(60.0, sends=True)
        before, tunnel.answering, tunnel.shaken_at = len(tunnel.made), set(), None
        tunnel.run(5.0 + TUNNEL_SUSPECTED_AFTER, sends=True)
        assert len(tunnel.made) > before
        tunnel.answering = {ENDPOINTS[0]}


@QUICK
@given(st.floats(0.0, 5.0), st.booleans())
def test_a_far_peer_has_time_to_shake_hands_and_to_answer(seconds: float, second: bool) -> None:
    margin = TimeoutMargin[bytes]()
    margin.set_rtts({PEER: RoundTrip(seconds, 0.0)}, UNKNOWN_RTT)
    searches = EndpointSearches(b"c" * 32 if second else OWN, margin)
    searches.begin({PEER: ENDPOINTS[0]}, 0.0)
    assert searches.due(ATTEMPT_TIMEOUT + seconds) == {}
    # The handshake was answered in time. From now on, each packet is answered with the same delay.
    for tenth in range(1, 200):
        now = ATTEMPT_TIMEOUT + seconds + tenth / 10
        received = max(0, tenth - round(10 * seconds)) * 1000
        searches.update({PEER: PeerStats(ENDPOINTS[0], tenth / 10, received, tenth * 1000)}, now)
        assert searches.due(now) == {}


def test_an_idle_tunnel_wakes_nobody() -> None:
    tunnel = new({ENDPOINTS[0]})
    tunnel.run(FIRST_TIMEOUT + 1.0)
    assert tunnel.searches.next_poll() == inf


def retries_through_a_relay(own: bytes, lag: float = 0.0) -> list[float]:
    """The times at which a handshake is repeated that a packet has started at time 0, and that is never answered."""
    margin = TimeoutMargin[bytes]()
    margin.set_peer_lag(lag)
    searches, found = EndpointSearches(own, margin), []
    searches.set_peers({PEER}, relayed={PEER})
    unanswered = {PEER: PeerStats(ENDPOINTS[0], None, 0, 148)}
    searches.update(unanswered, WAKE_DELAY, used={PEER})
    while (now := searches.next_poll()) < 60.0:
        searches.update(unanswered, now)
        for key in searches.due(now):
            searches.pending[key].retry(now)
            found.append(round(now, 1))
    return found


def test_a_lost_handshake_through_a_relay_is_soon_repeated_by_the_two_ends_at_different_times() -> None:
    lower, higher = retries_through_a_relay(OWN), retries_through_a_relay(b"c" * 32)
    assert lower[0] == 1.0
    assert max(b - a for times in (lower, higher) for a, b in pairwise(times[:5])) <= 1.0
    assert len({*lower[:4]} & {*higher[:4]}) <= 1
    assert len(lower) < 12, "then the pauses grow"


@pytest.mark.parametrize("own", [OWN, b"c" * 32])
def test_a_handshake_is_not_repeated_before_a_late_relay_can_have_passed_it_on(own: bytes) -> None:
    times = retries_through_a_relay(own, lag=3.0)
    assert len(times) > 3
    assert min(b - a for a, b in pairwise([0.0, *times])) > 3.0


@pytest.mark.parametrize(("lag", "pings"), [(0.0, 10), (1.0, 2)])
def test_a_lagging_relay_gets_no_repeated_pings(lag: float, pings: int) -> None:
    margin, sent = TimeoutMargin[bytes](), 0
    margin.set_peer_lag(lag)
    searches = EndpointSearches(OWN, margin)
    searches.set_peers({PEER}, relayed={PEER})
    for poll in range(10):
        searches.update({PEER: PeerStats(ENDPOINTS[0], 5.0, 500, 500 + 200 * poll)}, 0.41 * poll)
        sent += len(searches.to_ping)
    assert sent == pings


def test_retries_back_off_until_they_outlast_a_relay_that_lags_more_than_it_reports() -> None:
    times = retries_through_a_relay(OWN, lag=1.0)
    assert [round(b - a) for a, b in pairwise(times[:4])] == [3, 4, 5]


def test_the_responder_of_a_handshake_through_a_relay_does_not_start_its_own() -> None:
    searches = EndpointSearches(OWN, TimeoutMargin())
    searches.set_peers({PEER}, relayed={PEER})
    for second in range(10):
        searches.update({PEER: PeerStats(ENDPOINTS[0], None, 148 * second, 92 * second)}, second)
    assert not searches.pending


def test_late_peers_do_not_delay_the_search_for_a_direct_tunnel() -> None:
    margin = TimeoutMargin[bytes]()
    margin.set_peer_lag(3.0)
    searches = EndpointSearches(OWN, margin)
    searches.begin({PEER: ENDPOINTS[0]}, 0.0)
    assert searches.due(FIRST_TIMEOUT).keys() == {PEER}


def test_a_wrongly_suspected_tunnel_never_counts_as_silent() -> None:
    """Otherwise packets in one direction only would move the tunnel to a relay."""
    tunnel = new({ENDPOINTS[0]})
    for _ in range(80):
        tunnel.run(0.1, sends=True, answered=False)
        assert not tunnel.searches.silent
    assert len(tunnel.made) == 2, "it was suspected"


def test_additional_keepalives_need_no_answer() -> None:
    searches = EndpointSearches(OWN, TimeoutMargin())
    for second in range(10):
        searches.update({PEER: PeerStats(ENDPOINTS[0], second, 92, 5 * 32 * second)}, second, keepalives={PEER: 5})
    assert not searches.pending


def test_a_retry_waits_for_a_handshake_that_the_other_end_has_started() -> None:
    searches = EndpointSearches(OWN, TimeoutMargin())
    searches.set_peers({PEER}, relayed={PEER})
    searches.update({PEER: PeerStats(ENDPOINTS[0], None, 0, 148)}, WAKE_DELAY, used={PEER})
    searches.update({PEER: PeerStats(ENDPOINTS[0], None, 148, 240)}, 1.0)
    assert searches.due(1.0) == {}
    searches.update({PEER: PeerStats(ENDPOINTS[0], None, 148, 240)}, 1.5)
    assert searches.due(1.5).keys() == {PEER}


@pytest.mark.parametrize(("received", "is_silent"), [(1000, False), (32, True), (148, True)])
def test_the_silence_of_a_client_ends_when_data_comes_in_the_old_session(received: int, is_silent: bool) -> None:
    """A client has no endpoint at which to try a handshake, and needs none after a short sleep. Its keepalives and
    handshake initiations do not show that anything arrives there."""
    searches = EndpointSearches(OWN, TimeoutMargin())
    for now in range(10):
        searches.update({PEER: PeerStats(ENDPOINTS[0], 5.0 + now, 0, 1000 * now)}, now)
        for search in searches.due(now).values():
            search.choose((), now)
    assert PEER in searches.silent
    searches.update({PEER: PeerStats(ENDPOINTS[0], 15.0, received, 10_000)}, 10.0)
    assert (PEER in searches.silent) == is_silent


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_two_ends_repeat_a_relayed_handshake_at_different_times(is_restarted: bool) -> None:
    def next_attempt(own: bytes, peer: bytes) -> float:
        searches = EndpointSearches(own, TimeoutMargin())
        searches.set_peers([peer], relayed=[peer])
        if is_restarted:
            searches.restart({peer: ENDPOINTS[0]}, 0.0)
        else:
            searches.suspect([peer], 0.0)
        searches.pending[peer].retry(FIRST_TIMEOUT)
        return searches.next_poll()

    assert next_attempt(OWN, PEER) < next_attempt(PEER, OWN)


def test_a_tunnel_without_an_endpoint_is_suspected_in_time_if_its_first_poll_shows_packets() -> None:
    """A member behind another NAT may publish only this host's own address. Then no handshake begins a search."""
    searches = EndpointSearches(OWN, TimeoutMargin())
    stats = {PEER: PeerStats(None, None, 0, 0)}
    searches.update(stats, 0.0, used={PEER})
    assert searches.is_busy, "no packet wakes the actor, so only these searches ask for a poll"
    searches.update(stats, TUNNEL_SUSPECTED_AFTER)
    assert PEER in searches.due(TUNNEL_SUSPECTED_AFTER)


def test_a_tunnel_that_has_a_session_at_its_first_poll_is_not_suspected() -> None:
    searches = EndpointSearches(OWN, TimeoutMargin())
    searches.update({PEER: PeerStats(ENDPOINTS[0], 0.0, 1000, 1000)}, 0.0, used={PEER})
    searches.update({PEER: PeerStats(ENDPOINTS[0], TUNNEL_SUSPECTED_AFTER, 1000, 1000)}, TUNNEL_SUSPECTED_AFTER)
    assert not searches.pending
