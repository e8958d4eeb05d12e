"""Clients leave a bad relay, and only that: whole daemons over simulated links that lose and delay packets."""

from collections import Counter

import pytest

from actors.wireguard_device.probing.relay_comparison import FIRST_NUMBER
from scenarios.runner.run_record import Run
from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.script.files import library
from scenarios.script.reading import parse, read
from scenarios.searching.attempt import attempt
from scenarios.simulated.testbed import SimulatedTestbed
from scenarios.simulated.underlay import InternetUnderlay
from tests.scenarios.running import failed, run_script

pytestmark = pytest.mark.slow

LAPTOPS = "hosts: {peers: {count: rest}, laptops: {count: 2, role: client, nat: yes, ports: random%s}}\n"
NO_COMPARISON = "actors.wireguard_device.relay_watch.RelayWatch.act", lambda *_: []
BAN_OF_AN_HOUR = "actors.mesh.connectivity.relay_bans.FIRST_BAN", 3600.0


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "bug", "check"),
    [
        ("lossy-relay", NO_COMPARISON, "packet-loss"),
        ("slow-relay", NO_COMPARISON, "latency"),
        ("own-dropout", BAN_OF_AN_HOUR, "relayed-by"),
    ],
)
def test_a_script_fails_without_its_rule(monkeypatch, name, bug, check):
    script, _ = read(next(path for path in library() if path.stem == name))
    monkeypatch.setattr(*bug)
    assert any(check in attempt(Run(script, 5, seed, "simulated")).failures for seed in (1, 2, 3))


@pytest.mark.parametrize(
    ("laptops", "traffic", "is_watched"),
    [
        ("", "{hosts: laptops, to: laptops, each: 1 s}", True),
        ("", "{hosts: peers, to: peers, each: 1 s}", False),
        (", udp: no", "{hosts: laptops, to: laptops, each: 1 s}", False),
    ],
    ids=["relayed", "idle", "over-tcp"],
)
def test_a_relay_is_watched_only_under_relayed_traffic_over_udp(monkeypatch, laptops, traffic, is_watched):
    echoes, send_echo = Counter(), InternetUnderlay.send_echo

    def count_echo(self, interface, to, number, size):
        echoes[number >= FIRST_NUMBER] += 1
        send_echo(self, interface, to, number, size)

    monkeypatch.setattr(InternetUnderlay, "send_echo", count_echo)
    text = f"timeline: [{{at: 15 s, traffic: {traffic}}}]\nlasts: 15 s\nexpect: {{at-end: [packet-loss: 0 %]}}"
    assert failed(run_script(text, 4, LAPTOPS % laptops)) == []
    assert bool(echoes[True]) is is_watched


@pytest.mark.long
def test_an_hour_of_loss_on_the_clients_own_links_changes_no_relay():
    text = """
timeline:
  - traffic: {hosts: laptops, to: laptops, each: 2 s}
  - {at: 10 s, loss: {share: 10 %, hosts: laptops-1}}
lasts: 1 h
expect: {at-end: [relay-changes: 0]}
"""
    assert failed(run_script(text, 4, LAPTOPS % "")) == []


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_no_other_member_is_pruned_when_300_clients_leave_a_lossy_peer():
    hosts = """
hosts:
  near: {count: 1, region: asia, distance: 30 ms}
  far: {count: rest, region: europe, distance: 30 ms}
  red: {count: 100, role: client, nat: yes, ports: random, region: asia, distance: 30 ms}
  green: {count: 100, role: client, nat: yes, ports: random, region: asia, distance: 30 ms}
  blue: {count: 100, role: client, nat: yes, ports: random, region: asia, distance: 30 ms}
"""
    # One `traffic` has at most 100 pairs, and a client without traffic would stay.
    text = """
timeline:
  - after: {relayed-by: {hosts: role client, peers: near}}
    traffic: {hosts: red, to: green-1, each: 3 s}
  - traffic: {hosts: green, to: blue-1, each: 3 s}
  - traffic: {hosts: blue, to: red-1, each: 3 s}
  - {wait: 10 s, loss: {share: 30 %, hosts: near}}
lasts: 20 s
expect: {at-end: [not-relayed-by: {hosts: role client, peers: near}]}
"""
    script = parse(hosts + text, "made.yaml")
    runner = ScenarioRunner(script, SimulatedTestbed(script, 304, 1), 304, 1)
    assert failed(runner.run()) == []
    assert [text for _, text in runner._observations.false_deaths if "thought near-1 dead" not in text] == []
