"""Clients relay within their region, measure rarely, and do not flap."""

from collections import Counter, defaultdict
from itertools import pairwise
from random import Random

import pytest

from actors.mesh.connectivity.own_relay import RETURN_AFTER, RelayChoice
from actors.wireguard_device.probing.peer_latencies import BURST, PROBES_PER_PEER, PeerLatencies
from scenarios.runner.testbed import ResolvedAction
from scenarios.script.actions import PowerOff
from scenarios.simulated.underlay import InternetUnderlay as Underlay
from smeg.documents.restrictions import Restriction
from smeg.paths.nearest_relay import nearest_relay
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.measuring.relay_failover import three_regions
from tests.paths.sample_members import clients, everybody
from tests.paths.talking import talk

KEYS = [Random(number).randbytes(32) for number in range(300)]
DAY = 86400


@pytest.mark.parametrize(
    ("by_hash", "other", "moves"), [(30, 11, False), (30, 9, True), (300, 210, False), (300, 190, True)]
)
def test_a_peer_wins_only_by_20_ms_and_by_a_third(by_hash, other, moves):
    assert nearest_relay(KEYS[2], KEYS[0], {KEYS[0]: by_hash / 1000, KEYS[1]: other / 1000}) == KEYS[moves]


def test_equally_near_peers_share_the_clients():
    rtts = dict(zip(KEYS, (0.2, 0.005, 0.015, 0.1), strict=False))
    chosen = Counter(nearest_relay(client, KEYS[0], rtts) for client in KEYS)
    assert chosen.keys() == {KEYS[1], KEYS[2]}
    assert max(chosen.values()) < 180


@pytest.mark.parametrize("flaw", ["", "temporary", "decrypting", "nat", "silent", "unfit", "down", "lag", "failed"])
def test_a_flawed_peer_never_wins_by_nearness(flaw):
    own, members = clients()[0], everybody()
    by_hash, near = members.rings.preferred_peers(own)
    peer, choice = members[near], RelayChoice(own, near if flaw == "failed" else by_hash)
    changes = {
        "temporary": {"restriction": Restriction(ends=2**32)},
        "decrypting": {"record": replace(peer.record, relays=False)},
        "nat": {"record": replace(peer.record, diallable=False)},
    }
    members = members.change({near: replace(peer, **changes.get(flaw, {}))})
    options = {flaw: frozenset([near])} if flaw in ("silent", "unfit", "down") else {"lag": float(flaw == "lag")}
    choice.update(members, frozenset(), Schedule(0), silent=frozenset([near]))
    for now in (1, 1 + RETURN_AFTER):
        choice.update(members, frozenset(), Schedule(now), rtts={by_hash: 0.2, near: 0.01}, **options)
    assert choice.relay == (by_hash if flaw else near)


def measure_for_a_week(seed, peers, loss):
    """Returns the number of probes, and the times at which the nearest relay changed. All peers are equally far."""
    random, sent, changes, count, now, relay = Random(seed), [], [], 0, 0.0, KEYS[0]
    latencies = PeerLatencies(lambda _: sent.append(random.randbytes(8)) or sent[-1], lambda: now)
    latencies.set_peers(KEYS[:peers])
    while now < 7 * DAY:
        latencies.act(schedule := Schedule(now))
        count += len(sent)
        while sent:
            reply, now = sent.pop(), schedule.now + random.uniform(0.01, 0.3)
            if random.random() >= loss:
                latencies.take_reply(reply)
        if relay != (relay := nearest_relay(KEYS[-1], KEYS[0], latencies.rtts)):
            changes.append(now)
        now = schedule.now if schedule.acted else schedule.deadline
    return count, changes


@pytest.mark.slow_variations
@pytest.mark.parametrize("loss", [0, 0.3, 0.6])
def test_jitter_and_loss_never_change_the_relay_twice_in_an_hour(loss):
    runs = [measure_for_a_week(seed, (3, 10, 40)[seed % 3], loss)[1] for seed in range(15)]
    assert any(runs)
    for changes in runs:
        followed = [one for one, later in pairwise([*changes, 9 * DAY]) if later - one >= RETURN_AFTER]
        assert all(later - one > 3600 for one, later in pairwise(followed))


@pytest.mark.parametrize(("peers", "loss"), [(300, 0), (16, 1)])
def test_the_probes_stay_within_their_budget(peers, loss):
    assert measure_for_a_week(1, peers, loss)[0] <= (BURST + 7 * 24) * PROBES_PER_PEER


@pytest.mark.slow
def test_the_rtt_is_measured_again_when_the_other_end_changes_its_relay(monkeypatch):
    replies, rtt = defaultdict(list), 0.4
    monkeypatch.setattr(Underlay, "send_echo", lambda own, _, to, number, size: replies[own].append((to, number, rtt)))
    monkeypatch.setattr(Underlay, "take_echo_replies", lambda own: replies.pop(own, []))
    stage, pair = three_regions(1, seed=1), [("ac-1", "bc-1")]
    stage.run(85)

    def row(own, other):
        return next(row for row in stage.hosts[own].dashboard.members("demo")["members"] if row["name"] == other)

    talk(stage, pair, 40)
    assert row("ac-1", "bc-1")["round_trip_ms"] == 400
    stage.do(ResolvedAction(PowerOff(()), hosts=(row("bc-1", "ac-1")["relay"],)))
    rtt = 0.1
    talk(stage, pair, 10)
    assert row("ac-1", "bc-1")["round_trip_ms"] == 100


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, pytest.param(30, marks=pytest.mark.long)])
@pytest.mark.long
def test_clients_relay_in_their_region_also_after_a_failover(size):
    stage = three_regions(size, seed=1)
    names = {host.key: name for name, host in stage.hosts.items()}

    def relays():
        (view,) = stage.hosts["bp-1"].mesh_views.values()
        return {names[key]: names[view.members[key].record.via[0]] for key in view.members.clients}

    def at_home():
        return sum(client[0] == relay[0] for client, relay in relays().items()) / (3 * size)

    assert at_home() < 0.7
    pairs = [(f"{region}c-1", f"{region}c-2") for region in "abc"]
    assert talk(stage, pairs, 80) == []
    assert at_home() >= 0.95
    for one, other in (*pairs, *map(reversed, pairs)):
        (row,) = (row for row in stage.hosts[one].dashboard.members("demo")["members"] if row["name"] == other)
        assert row["relay"][0] == one[0], "a busy tunnel moves, too"
    assert "its latency " in stage.hosts["ac-1"].dashboard.why("ac-2", 0)["steps"][0]["rule"]
    stage.do(ResolvedAction(PowerOff(()), hosts=(relays()["ac-1"],)))
    assert talk(stage, pairs, 5) == []
    stage.run(70)
    assert at_home() >= 0.95
