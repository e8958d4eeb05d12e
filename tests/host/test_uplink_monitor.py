"""An exit concludes from unanswered requests that it has no internet."""

from collections import Counter
from itertools import groupby

import pytest

from actors.host.uplink_monitor import UplinkMonitor

ANSWER = Counter(internet_answers=1)


def unknown(destinations):
    return Counter(f"internet_requests{number}" for number in range(destinations))


def requests(destinations):
    """Requests to destinations that have answered lately."""
    return unknown(destinations) + Counter(f"known_{name}" for name in unknown(destinations))


@pytest.mark.parametrize(
    ("seconds", "is_down"),
    [
        ([requests(3)] * 11, True),
        ([requests(3)] * 9 + [Counter()] * 20, False),
        ([requests(2)] * 99, False),
        ([requests(8)] * 20 + [requests(8) + ANSWER], False),
        ([ANSWER] + [unknown(8) + requests(2)] * 99, False),
        ([unknown(7)] * 99, False),
        ([unknown(8)] * 11, True),
    ],
)
def test_several_destinations_have_to_be_silent_for_a_while(seconds, is_down):
    silence = UplinkMonitor()
    for now, new in enumerate(seconds):
        silence.record(new, now)
    assert silence.is_down is is_down


def test_users_come_back_ever_more_rarely_to_an_exit_that_stays_silent():
    silence, states = UplinkMonitor(), []
    for now in range(2770):
        silence.record(requests(0 if silence.is_down else 3), now)
        states.append(silence.is_down)
    assert [len(list(each)) for is_away, each in groupby(states) if is_away] == [60, 120, 240, 480, 900, 900]
