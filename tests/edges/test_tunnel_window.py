"""Tunnel packets share a connection with heartbeats, which wait behind all that the send window lets through."""

from collections import deque
from math import inf
from typing import NamedTuple

import pytest

from actors.gossip.edges.window import Window
from smeg.wire.heartbeat import HEARTBEAT_INTERVAL
from smeg.wire.payloads import MAX_PAYLOAD

MBIT = 1e6 / 8
"""Bytes."""


class Result(NamedTuple):
    longest_wait: float
    """The most seconds for which a heartbeat would have waited for the link."""
    rate: float
    """The bytes per second that were sent."""


def send(
    offered: float, link: float, rtt: float, seconds: float = 10.0, window: Window | None = None, start: float = 0.0
) -> Result:
    """Offer a steady stream that ignores losses. Rates are bytes per second. The link's queue has no limit."""
    window = window or Window()
    acks: deque[tuple[float, int]] = deque()
    size = round(min(MAX_PAYLOAD, offered / 1000))
    free_at, longest_wait, sent = -inf, 0.0, 0
    for step in range(round(seconds * offered / size)):
        now = start + step * size / offered
        while acks and acks[0][0] <= now:
            arrived_at, number = acks.popleft()
            window.record_ack(number, arrived_at)
        window.expire(now)
        if window.is_open(now):
            free_at = max(free_at, now) + size / link
            acks.append((free_at + rtt, window.next_number()))
            window.record_sent(size, now)
            sent += size
            longest_wait = max(longest_wait, free_at - now)
    for arrived_at, number in acks:
        window.record_ack(number, arrived_at)
    return Result(longest_wait, sent / seconds)


@pytest.mark.parametrize("rtt", [0.001, 0.05, 0.2])
@pytest.mark.parametrize("link", [5, 50, 500])
def test_a_flood_delays_a_heartbeat_by_less_than_its_interval_and_two_round_trips(link: int, rtt: float) -> None:
    assert send(1000 * MBIT, link * MBIT, rtt).longest_wait < HEARTBEAT_INTERVAL + 2 * rtt


@pytest.mark.parametrize("rtt", [0.001, 0.05])
@pytest.mark.parametrize("link", [5, 500])
def test_a_flood_fills_the_link(link: int, rtt: float) -> None:
    assert send(1000 * MBIT, link * MBIT, rtt).rate > 0.85 * link * MBIT


def test_a_flood_after_a_fast_link_has_become_slow_is_limited_again() -> None:
    window = Window()
    send(500 * MBIT, 1000 * MBIT, 0.02, 1.0, window)
    assert send(500 * MBIT, 5 * MBIT, 0.02, 5.0, window, start=3.0).longest_wait < HEARTBEAT_INTERVAL


@pytest.mark.parametrize("rtt", [0.001, 0.05])
def test_a_stream_that_fits_the_link_loses_next_to_nothing(rtt: float) -> None:
    assert send(100 * MBIT, 200 * MBIT, rtt).rate > 0.99 * 100 * MBIT
