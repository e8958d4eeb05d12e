"""Only lasting drops by another firewall are a problem."""

from collections import Counter

import pytest

from smeg.host.forwarded_packets import QUIET_READINGS, DropWatch

POINTS = ("entered", "before_rules", "after_rules", "passed")
EARLY, BY_RULES, LATE, PASSED = 1, 2, 3, 4
"""How many of the points a packet reaches."""


@pytest.mark.parametrize(
    ("intervals", "is_problem"),
    [
        ([[EARLY], [EARLY]], True),
        ([[LATE, BY_RULES], [], [LATE]], True),
        ([[EARLY] * 9], False),
        ([[BY_RULES]] * 3, False),
        ([[EARLY, PASSED]] * 3, False),
        ([[EARLY], [EARLY], [PASSED]], False),
        ([[EARLY], [EARLY], *[[]] * QUIET_READINGS], False),
    ],
)
def test_packets_that_vanish_between_the_counters(intervals, is_problem):
    watch, counts = DropWatch(), Counter()
    for packets in intervals:
        counts.update(f"requests4_{point}" for reached in packets for point in POINTS[:reached])
        watch.read(dict(counts))
    assert (watch.problem() is not None) is is_problem
