"""Only lasting drops by another firewall are a problem."""

from collections import Counter

import pytest

from actors.host.dropped_packets import DropMonitor

POINTS = ("entered", "before_rules", "after_rules", "passed")
EARLY, BY_RULES, LATE, PASSED = 1, 2, 3, 4
"""How many of the points a packet reaches."""


@pytest.mark.parametrize(
    ("intervals", "is_problem"),
    [
        ([[EARLY], [EARLY]], True),
        ([[LATE, BY_RULES], [], [LATE]], True),
        ([[EARLY] * 9, [], []], False),
        ([[BY_RULES]] * 3, False),
        ([[EARLY, PASSED]] * 3, False),
        ([[EARLY], [EARLY], [PASSED]], False),
        ([[EARLY], [EARLY], *[[]] * 6], False),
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
        watch.record(Counter(f"{flow}_{point}" for reached in packets for point in POINTS[:reached]), now)
    assert [each.code for each in watch.problems(lambda *_: (), now)] == [code] * is_problem
