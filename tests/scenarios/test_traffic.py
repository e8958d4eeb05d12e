"""Traffic in the simulator: tunnel packets have latency and loss, and the checks measure them."""

from collections.abc import Callable

import pytest

from actors.runtime.virtual import VirtualRuntime
from scenarios.runner.traffic import Traffic
from tests.scenarios.running import failed, run_on_stage, run_script, verdict

PAIR = "hosts: {peers: {count: 2}}\n"
RELAYED = "hosts: {peers: {count: 3}, clients: {count: 2, role: client, nat: yes, ports: random}}\n"


def pings(round_trip: Callable[[float], float | None], seconds: float) -> Traffic:
    """One ping a second. `round_trip` gets the time of each, and returns None to lose it."""
    runtime = VirtualRuntime(1)

    def send(sender: str, to: str, answered: Callable[[], None]) -> None:
        if (delay := round_trip(runtime.time)) is not None:
            runtime.at(runtime.time + delay, answered)

    traffic = Traffic(send, lambda wait, then: runtime.at(runtime.time + wait, then), lambda: runtime.time, timeout=2.0)
    traffic.begin("test", [("one", "other")], 1.0)
    runtime.run(seconds)
    return traffic


def test_packets_that_wait_in_a_queue_are_an_outage() -> None:
    traffic = pings(lambda at: 9.25 - at if 3 <= at < 9 else 0.25, 12.0)
    assert traffic.longest_outage() == (6.0, "one had no answer from other for 6.0 s from 3.0 s on")


def test_packets_in_flight_are_neither_lost_nor_an_outage() -> None:
    traffic = pings(lambda at: 1.5, 10.0)
    (window,) = traffic.windows(5.0)
    assert (window.sent, window.round_trips) == (5, (1.5,) * 5)
    assert traffic.longest_outage() == (0.0, "there was no outage")


def test_a_window_has_only_the_latest_packets_and_none_from_before_an_event() -> None:
    traffic = pings(lambda at: 0.25 if at >= 8 else None, 10.5)
    (window,) = traffic.windows(4.0)
    assert (window.sent, len(window.round_trips)) == (4, 3)
    assert [window.sent for window in traffic.windows(4.0, since=9.0)] == [0]


@pytest.mark.slow
def test_traffic_has_the_loss_of_its_link_but_reachable_has_none() -> None:
    script = """
timeline:
  - traffic: {hosts: peers-1, to: peers-2, each: 50 ms}
  - {at: 2 s, loss: {share: 10 %, hosts: peers-2}}
lasts: 22 s
expect:
  always: [reachable: everyone]
  at-end: [packet-loss: {at-most: 12 %, during: 20 s}, packet-loss: {at-most: 26 %, during: 20 s}]
"""
    done = run_script(script, 2, PAIR)
    assert [one.held for one in done.verdicts] == [True, False, True], "19 % are lost on the way there and back"
    assert "it held: peers-1 to peers-2 lost " in verdict(done, "26 %").what


@pytest.mark.slow
@pytest.mark.parametrize("pings_answered", [True, False])
def test_a_script_and_a_daemon_measure_the_latency_between_regions(pings_answered: bool) -> None:
    hosts = f"""
hosts:
  near: {{count: 1, region: europe, distance: 50 ms}}
  far: {{count: 1, region: asia, distance: 150 ms, pings: {pings_answered}}}
"""
    script = """
timeline: [traffic: {hosts: near, to: far}]
lasts: 15 s
expect: {at-end: [latency: 420 ms, latency: 560 ms, outage: 0]}
"""
    done, stage = run_on_stage(script, 2, hosts)
    assert [one.held for one in done.verdicts] == [False, True, True]
    assert verdict(done, "outage").what == "it held: there was no outage"
    (row,) = (row for row in stage.hosts["near-1"].dashboard.members("demo")["members"] if row["name"] == "far-1")
    assert row.get("round_trip_ms") == (pytest.approx(490, abs=70) if pings_answered else None)


@pytest.mark.slow
def test_over_tcp_a_lossy_link_loses_no_packet() -> None:
    hosts = "hosts: {peers: {count: 1}, trains: {count: 1, role: client, nat: yes, udp: no}}\n"
    script = """
timeline:
  - traffic: {hosts: trains, to: peers, each: 0.1 s}
  - {at: 5 s, loss: {share: 5 %, hosts: trains}}
lasts: 12 s
expect: {at-end: [packet-loss: 0 %, by-path: {path: tcp, hosts: trains}]}
"""
    assert failed(run_script(script, 2, hosts)) == []


@pytest.mark.slow
def test_the_traffic_from_before_an_event_does_not_satisfy_a_check() -> None:
    script = """
timeline: [traffic: {hosts: peers-1, to: peers-2}, {at: 6 s, power-off: peers-2}]
lasts: 1 s
expect: {eventually: [{packet-loss: {at-most: 90 %, during: 3 s}, within: 6 s}]}
"""
    (failure,) = failed(run_script(script, 2, PAIR))
    assert failure.endswith("peers-1 to peers-2 lost 100 % of 6 packets")


@pytest.mark.slow
def test_a_check_without_enough_traffic_fails_at_the_end() -> None:
    script = "timeline: [traffic: {hosts: peers-1, to: peers-2}]\nlasts: 2 s\nexpect: {always: [latency: 1 s]}"
    assert failed(run_script(script, 2, PAIR)) == [
        "always: latency 1 s: these hosts have not had traffic for long enough"
    ]


@pytest.mark.slow
def test_the_checks_of_relays_follow_a_failover() -> None:
    script = """
timeline: [{at: 2 s, power-off: peer of clients-1, as: death}]
expect:
  at-end:
    - relayed-by: {hosts: clients-1, peers: running}
    - not-relayed-by: {hosts: clients-1, peers: of death}
    - relay-changes: {at-most: 1, hosts: clients-1}
    - relayed-by: {hosts: clients-1, peers: of death}
    - not-relayed-by: {hosts: clients-1, peers: running}
    - relay-changes: {at-most: 0, hosts: clients-1}
"""
    done = run_script(script, 5, RELAYED)
    assert [one.held for one in done.verdicts] == [True] * 3 + [False] * 3
    assert done.verdicts[-1].what == "clients-1 has changed its relay once"


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "is_noticed"), [("power-off: peers-2", True), ("rules: no", False)])
def test_an_outage_counts_against_a_path_only_while_that_is_shown(fault: str, is_noticed: bool) -> None:
    script = f"""
timeline: [traffic: {{hosts: peers-1, to: peers-2}}, {{at: 2 s, {fault}}}]
lasts: 15 s
expect: {{always: [shown-path-works: 8 s, outage: 8 s]}}
"""
    assert [one.held for one in run_script(script, 2, PAIR).verdicts] == [is_noticed, False]


@pytest.mark.slow
def test_a_bridge_forwards_between_regions_and_nats() -> None:
    hosts = """
hosts:
  desks: {count: 1, region: europe, distance: 5 ms}
  phones: {count: 1, role: client, nat: yes, ports: random}
  servers: {count: 1, region: asia, distance: 50 ms}
  edge: {count: 1}
meshes: {home: [desks, phones], work: [servers]}
bridges: {edge: [home, work]}
"""
    script = """
timeline: [traffic: {hosts: [desks, phones], to: servers}]
lasts: 15 s
expect: {at-end: [reachable: everyone, packet-loss: 0 %]}
"""
    assert failed(run_script(script, 4, hosts)) == []
