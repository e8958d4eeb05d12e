"""What a client finds when it compares its relay with its standby, over links that lose or delay echoes."""

from collections import Counter
from heapq import heappop, heappush
from itertools import count
from math import inf
from random import Random

import pytest

from actors.wireguard_device.probing.relay_comparison import CLEAN_PAIRS, RelayComparer
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.relay_comparison import Finding
from smeg.util.schedule import Schedule, act_until_settled

RELAY, STANDBY = NodeKey(b"r" * 32), NodeKey(b"s" * 32)


class Client:
    """A comparer, and the paths to its two peers. `loss` is the share of the round trips that fail."""

    def __init__(self, seed: int = 1) -> None:
        self.comparer = RelayComparer(RELAY, STANDBY, count())
        self.loss = {RELAY: 0.0, STANDBY: 0.0}
        self.rtt = {RELAY: 0.02, STANDBY: 0.02}
        self.now = 0.0
        self.sent = Counter()
        self._random = Random(seed)
        self._replies = []

    def run(self, seconds: float, interval: float = 1.0) -> list[Finding]:
        end = self.now + seconds
        while self.now < end:
            while self._replies and self._replies[0][0] <= self.now:
                self.comparer.record_reply(*heappop(self._replies)[1:], self.now)
            echoes, deadline = act_until_settled(lambda schedule: self.comparer.take_due(schedule, interval), self.now)
            for key, number in echoes:
                self.sent[key] += 1
                if self._random.random() >= self.loss[key]:
                    heappush(self._replies, (self.now + self.rtt[key], key, number))
            self.now = min(end, deadline or inf)
        return [result.finding for result in self.comparer.take_results()]


@pytest.mark.parametrize(("interval", "echoes"), [(1.0, 60), (5.0, 12)])
def test_a_healthy_relay_gets_one_echo_in_each_interval_and_the_standby_none(interval, echoes):
    client = Client()
    assert client.run(60, interval) == []
    assert client.sent == {RELAY: echoes}


@pytest.mark.parametrize("from_the_start", [False, True])
@pytest.mark.parametrize("seed", range(5))
def test_a_relay_that_loses_30_percent_each_way_is_found_within_12_s(seed, from_the_start):
    client = Client(seed)
    client.run(0 if from_the_start else 5)
    client.loss[RELAY] = 0.51
    assert client.run(12) == [Finding.RELAY_LOSES]


@pytest.mark.parametrize("from_the_start", [False, True])
@pytest.mark.parametrize("rtt", [0.4, 0.9, 2.0])
def test_a_much_slower_relay_is_found_and_not_called_lossy(rtt, from_the_start):
    client = Client()
    client.rtt[STANDBY] = 0.1
    client.run(0 if from_the_start else 5)
    client.rtt[RELAY] = rtt
    assert client.run(10) == [Finding.RELAY_IS_SLOW]


def test_the_delay_in_reading_a_reply_does_not_make_a_relay_slow():
    client = Client()
    client.rtt = {RELAY: 0.16, STANDBY: 0.045}
    assert client.run(60) == []


def test_peers_that_are_both_far_away_are_compared_once():
    client = Client()
    client.rtt = {RELAY: 0.4, STANDBY: 0.3}
    assert client.run(120) == []
    assert CLEAN_PAIRS <= client.sent[STANDBY] < 2 * CLEAN_PAIRS


def test_loss_on_the_clients_own_link_is_not_blamed_on_the_relay_and_costs_few_echoes():
    client = Client()
    client.loss = {RELAY: 0.19, STANDBY: 0.19}
    assert set(client.run(1800)) == {Finding.BOTH_LOSE}
    assert client.sent.total() < 7 * 1800, "continuous pairs would be 20 a second"


@pytest.mark.parametrize("answers_at_first", [False, True])
def test_a_relay_that_answers_no_echo_is_not_judged_and_gets_few(answers_at_first):
    client = Client()
    client.run(5 if answers_at_first else 0)
    client.loss[RELAY] = 1.0
    assert client.run(600) == []
    assert client.sent[RELAY] < 200


def test_a_standby_that_answers_no_echo_never_wins():
    client = Client()
    client.loss = {RELAY: 0.51, STANDBY: 1.0}
    assert client.run(300) == []


@pytest.mark.parametrize(
    ("loss", "rtt", "finding"),
    [
        (0.0, 0.02, Finding.STANDBY_PASSES),
        (0.0, 0.08, Finding.STANDBY_PASSES),
        (1.0, 0.02, Finding.STANDBY_PASSES),
        (0.2, 0.02, Finding.STANDBY_FAILS),
        (0.0, 0.4, Finding.STANDBY_FAILS),
    ],
)
def test_a_standby_fails_its_trial_by_a_loss_of_its_own_or_by_being_much_slower(loss, rtt, finding):
    client = Client()
    client.loss[STANDBY], client.rtt[STANDBY] = loss, rtt
    client.comparer.begin_trial(client.now)
    assert client.run(10) == [finding]
    assert finding is Finding.STANDBY_FAILS or client.sent[STANDBY] >= CLEAN_PAIRS


def test_loss_on_the_clients_own_link_does_not_hide_a_relay_that_turns_lossy():
    found = 0
    for seed in range(20):
        client = Client(seed)
        client.loss = {RELAY: 0.06, STANDBY: 0.06}
        assert any(client.run(1) == [Finding.BOTH_LOSE] for _ in range(600))
        client.loss[RELAY] = 0.54
        found += Finding.RELAY_LOSES in client.run(12)
    assert found >= 17


def test_a_reply_that_is_read_in_the_turn_of_its_request_does_not_make_the_other_peer_slow():
    client = Client()
    client.rtt = {RELAY: 0.2, STANDBY: 0.2}
    client.comparer.begin_trial(client.now)
    # This turn blocks for 200 ms, so the reply is there while the time is still that of the request.
    (_, number), _ = client.comparer.take_due(Schedule(client.now))
    client.comparer.record_reply(RELAY, number, client.now)
    client.now += 0.2
    client.comparer.record_reply(STANDBY, number, client.now)
    assert client.run(10) == [Finding.STANDBY_PASSES]
