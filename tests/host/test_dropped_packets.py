"""Only lasting drops by another firewall are a problem."""

from collections import Counter
from ipaddress import IPv4Address

import pytest

from actors.host.blocked_services import BlockedServices
from actors.host.dropped_packets import POINTS, DropMonitor

DROPPED, PASSED = 1, 2
"""How many of the points a packet reaches."""


@pytest.mark.parametrize(
    ("intervals", "is_problem"),
    [
        ([[DROPPED], [DROPPED]], True),
        ([[DROPPED], [], [DROPPED]], True),
        ([[DROPPED] * 9, [], []], False),
        ([[DROPPED, PASSED]] * 3, False),
        ([[DROPPED], [DROPPED], [PASSED]], False),
        ([[DROPPED], [DROPPED], *[[]] * 6], False),
    ],
)
@pytest.mark.parametrize(
    ("flow", "code"),
    [("requests4", "forwarding-dropped"), ("answers_in6", "own-traffic-dropped"), ("requests_in4", "members-dropped")],
)
def test_packets_that_vanish_between_the_counters(flow, code, intervals, is_problem):
    watch, now = DropMonitor(), 0
    for packets in intervals:
        now += 10
        watch.record(Counter(f"{flow}_{point}" for reached in packets for point in [*POINTS][:reached]), now)
    assert [each.code for each in watch.problems(lambda *_: (), {}, now)] == [code] * is_problem


@pytest.mark.parametrize(
    ("intervals", "is_last_resort"),
    [
        ([[DROPPED], [DROPPED]], True),
        ([[DROPPED], [DROPPED], *[[]] * 30], True),
        ([[DROPPED] * 9, *[[]] * 6, [DROPPED]], False),
        ([[DROPPED, PASSED]] * 3, False),
        ([[DROPPED], [DROPPED], [PASSED]], False),
    ],
)
def test_a_service_whose_requests_all_vanish_is_a_last_resort_until_one_passes(intervals, is_last_resort):
    services, now = BlockedServices(), 0
    services.served = [IPv4Address("10.9.191.7"), IPv4Address("10.9.191.8")]
    for packets in intervals:
        now += 10
        points = [point for reached in packets for point in [*POINTS][:reached]]
        services.record(Counter(f"service_0a09bf07_{point}" for point in points), now)
    assert [str(each.network_address.ipv4_mapped) for each in services.impairments] == ["10.9.191.7"] * is_last_resort
