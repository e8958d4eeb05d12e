"""A tunnel that loses some packets does not count as silent, and a tunnel that loses all of them soon does."""

from math import inf
from random import Random

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.paths.endpoint_search import EndpointSearches

OWN, PEER = b"a" * 32, b"b" * 32
ENDPOINT = Endpoint("192.0.2.1", 51820)
STEP = 0.05
"""Seconds by which the clock moves."""
PACKET = 128
"""In bytes."""


class LossyTunnel:
    """A user sends a request every two seconds. `loss` is the share of lost packets in each direction."""

    def __init__(self, loss: float, round_trip: float, measured: RoundTrip = UNKNOWN_RTT, seed: int = 1) -> None:
        self.loss = loss
        self.answers_pings = True
        self.shaken_at: float | None = 0.0
        self.restarts = 0
        self._round_trip = round_trip
        self._random = Random(seed)
        margin = TimeoutMargin[bytes]()
        margin.set_rtts({}, measured)
        self._searches = EndpointSearches(OWN, margin)
        self._steps = self._sent = self._received = 0
        self._answers: list[float] = []
        self._handshake_at = inf

    def _answer_at(self, now: float) -> float:
        return inf if min(self._random.random(), self._random.random()) < self.loss else now + self._round_trip

    def _send(self, now: float, is_answered: bool = True) -> None:
        self._sent += PACKET
        if self.shaken_at is not None and is_answered:
            self._answers.append(self._answer_at(now))

    def seconds_until_silent(self, limit: float) -> float:
        """`inf` if the tunnel does not count as silent within the limit."""
        for step in range(round(limit / STEP)):
            self._steps += 1
            now, is_used = self._steps * STEP, self._steps % round(2 / STEP) == 0
            self._received += PACKET * sum(at <= now for at in self._answers)
            self._answers = [at for at in self._answers if now < at < inf]
            if self._handshake_at <= now or (self.shaken_at is not None and now - self.shaken_at > 120):
                self.shaken_at, self._handshake_at = now, inf
            if is_used:
                self._send(now)
            if is_used or self._searches.next_poll() <= now:
                self._poll(now)
            if self._searches.silent:
                return step * STEP
        return inf

    def _poll(self, now: float) -> None:
        age = None if self.shaken_at is None else now - self.shaken_at
        self._searches.update({PEER: PeerStats(ENDPOINT, age, self._received, self._sent)}, now)
        for _ in self._searches.to_ping:
            self._send(now, self.answers_pings)
        for search in self._searches.due(now).values():
            if search.choose([ENDPOINT], now) is not None:
                self.restarts += 1
                self.shaken_at, self._answers, self._handshake_at = None, [], self._answer_at(now)


@pytest.mark.slow
@pytest.mark.parametrize(("loss", "round_trip"), [(0.1, 0.02), (0.2, 0.02), (0.1, 0.7)])
def test_a_lossy_tunnel_is_left_alone_even_before_its_round_trip_time_is_known(loss: float, round_trip: float) -> None:
    tunnel = LossyTunnel(loss, round_trip)
    assert tunnel.seconds_until_silent(3600) == inf
    assert tunnel.restarts == 0


@pytest.mark.slow
def test_a_slow_lossy_tunnel_does_not_count_as_silent_although_a_firewall_drops_pings() -> None:
    tunnel = LossyTunnel(0.1, 0.6, RoundTrip(0.6, 0.1))
    tunnel.answers_pings = False
    assert tunnel.seconds_until_silent(3600) == inf
    assert tunnel.restarts > 0


def test_a_lost_first_handshake_does_not_make_an_idle_tunnel_silent() -> None:
    tunnels = [LossyTunnel(0.1, 0.02, seed=seed) for seed in range(50)]
    for tunnel in tunnels:
        tunnel.shaken_at = None
    assert {tunnel.seconds_until_silent(10) for tunnel in tunnels} == {inf}


@pytest.mark.parametrize(("measured", "limit"), [(UNKNOWN_RTT, 5.0), (RoundTrip(0.6, 0.1), 11.0)])
def test_a_tunnel_that_loses_everything_soon_counts_as_silent(measured: RoundTrip, limit: float) -> None:
    tunnel = LossyTunnel(0.0, measured.smoothed, measured)
    assert tunnel.seconds_until_silent(60) == inf
    tunnel.loss = 1.0
    assert tunnel.seconds_until_silent(60) < limit
