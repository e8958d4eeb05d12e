"""Reports and tunnels after the start of a daemon, in the simulated world."""

import pytest

from scenarios.simulated.testbed import SimulatedTestbed
from smeg.model.process_usage import ProcessUsage
from smeg.model.timeouts import NEWCOMER_GRACE
from tests.helpers.variations import long_cases
from tests.paths.random_networks import started_stage

pytestmark = pytest.mark.slow

STEP = 0.2
"""Seconds between two pings."""


def path_events(stage: SimulatedTestbed, host: str) -> list[str]:
    events = stage.hosts[host].dashboard.events(None, "", None, 1000)["events"]
    return [event["text"] for event in events if event["kind"] == "path"]


@pytest.mark.parametrize("seed", [1, *long_cases(2, 3)])
@pytest.mark.parametrize("peers", [2, 3])
@pytest.mark.parametrize("is_announced", [True, False])
def test_the_tunnel_to_a_peer_that_was_stopped_is_direct_again_without_a_detour(monkeypatch, is_announced, peers, seed):
    """As in a reboot, the interface goes with the daemon, and the others find the tunnel silent meanwhile."""
    if not is_announced:  # As by 2.0.0, or if the message is lost.
        monkeypatch.setattr("actors.heartbeat.failure_detector.FailureDetector.announce_stop", lambda _: [])
    stage, pair = started_stage({"open": peers}, seed), [("open-1", "open-2")]

    def ping_for(seconds: float) -> None:
        for _ in range(round(seconds / STEP)):
            stage.ping_pairs(pair)
            stage.run(STEP)

    ping_for(2)
    stage.hosts["open-2"].stop_daemon()
    ping_for(15)
    assert stage.hosts["open-1"].members("demo")["open-2"] == ("pruned" if is_announced else "daemon-down")
    stage.hosts["open-2"].start_daemon()
    ping_for(2)
    assert stage.ping_pairs(pair)[0].arrived
    ping_for(10)
    assert path_events(stage, "open-2") == []
    silence, *later = path_events(stage, "open-1")
    assert silence == "none: neither smeg-node on open-2 nor its tunnel answers"
    assert later == ([] if is_announced else ["direct"])  # A member that is back after its pruning has no path event.


def alive_according_to(stage: SimulatedTestbed, host: str) -> set[int]:
    """The number of living members in `members`, `status` and the metrics."""
    board = stage.hosts[host].dashboard
    lines = board.metrics(stage.now, {}, ProcessUsage()).splitlines()
    samples = [line for line in lines if line.startswith("smegmesh_members{") and 'state="alive"' in line]
    return {
        len(board.members("demo", ["alive"])["members"]),
        board.status(None, stage.now)["meshes"][0]["alive"],
        sum(int(line.split()[-1]) for line in samples),
    }


@pytest.mark.parametrize("first", [*long_cases("open-1"), "home-1"])
def test_a_node_calls_no_other_member_alive_until_it_has_heard_from_one(first: str) -> None:
    stage = started_stage({"open": 2, "home": 2}, 1)
    for host in stage.hosts.values():
        host.lose_power()
    # No boot is so quick that a message from before the power cut would still arrive.
    stage.run(1.0)
    stage.hosts[first].start_daemon()
    stage.run(0.5)
    assert stage.hosts[first].members("demo") == dict.fromkeys(stage.hosts, "unknown") | {first: "alive"}
    assert len(stage.hosts[first].dashboard.members("demo", ["unknown"])["members"]) == 3
    view = stage.hosts[first].dashboard.find("demo")
    assert view.advertiser(stage.hosts["open-2"].key, b"")["state"] == "unknown", "the state of an exit or a share"
    assert [view.pruned for view in stage.hosts[first].mesh_views.values()] == [frozenset()], (
        "the others keep their tunnels and stay relays"
    )
    for _ in range(60):
        assert alive_according_to(stage, first) == {1}
        stage.run(1)
    assert [text for text in path_events(stage, first) if "gossip reaches" in text or "is alive" in text] == []

    for host in stage.hosts.values():
        host.start_daemon()
    stage.run(30)
    assert alive_according_to(stage, first) == {4}


@pytest.mark.parametrize("host", ["open-1", "home-1"])
def test_a_daemon_that_is_restarted_among_living_members_soon_calls_them_alive(host: str) -> None:
    stage = started_stage({"open": 2, "home": 2}, 1)
    stage.hosts[host].kill_daemon()
    stage.hosts[host].start_daemon()
    stage.run(2)
    assert alive_according_to(stage, host) == {4}


@pytest.mark.parametrize("dead", ["open-3", *long_cases("home-1")])
def test_a_member_that_was_dead_before_a_power_cut_gets_no_grace_period_and_can_return(dead: str) -> None:
    stage = started_stage({"open": 3, "home": 2}, 1)
    stage.hosts[dead].lose_power()
    stage.run(10.0)
    others = [host for name, host in stage.hosts.items() if name != dead]
    for host in others:
        host.lose_power()
    stage.run(1.0)
    for host in others:
        host.start_daemon()
    stage.run(NEWCOMER_GRACE / 2)
    assert [host.members("demo") for host in others] == [dict.fromkeys(stage.hosts, "alive") | {dead: "pruned"}] * 4
    stage.hosts[dead].start_daemon()
    stage.run(3.0)
    assert [host.members("demo") for host in others] == [dict.fromkeys(stage.hosts, "alive")] * 4
