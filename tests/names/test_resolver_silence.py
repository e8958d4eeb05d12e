"""Only a lasting silence of all DNS servers is a problem."""

import pytest

from smeg.names.resolver_silence import ResolverSilence
from smeg.schedule import Schedule


@pytest.mark.parametrize(
    ("unanswered", "answered", "now", "is_lasting"),
    [
        ([0, 5, 10], [], 15, True),
        ([0, 1, 2, 3], [], 15, False),
        ([0, 10], [], 15, False),
        ([0, 5, 10, 12], [4], 17, False),
        ([0, 5, 10], [11], 15, False),
        ([0, 5, 10], [], 70, False),
    ],
)
def test_the_times_of_queries_decide(unanswered, answered, now, is_lasting):
    silence = ResolverSilence()
    for asked_at in sorted(unanswered + answered):
        silence.record(asked_at in answered, asked_at)
    silence.act(Schedule(now))
    assert silence.is_lasting is is_lasting
