"""Scenarios as they run: events happen at the right times, verdicts are true, and a run can be repeated
exactly."""

import os
import re
import subprocess
import sys
from pathlib import Path

import orjson
import pytest

from scenarios.runner.exit_status import FAILED, INVALID, PASSED
from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.script.files import LIBRARY
from scenarios.script.model import Script
from scenarios.script.reading import parse
from scenarios.simulated.gossip import UNKNOWN_PAYLOAD
from scenarios.simulated.testbed import SimulatedTestbed
from tests.scenarios.running import HOSTS, break_heartbeat_actor, failed, run_script, scenario, verdict

ROOT = Path(__file__).parents[2]


def made(text: str, hosts: str = HOSTS) -> Script:
    return parse(hosts + text, "made.yaml")


# The times of events.


@pytest.mark.slow
def test_events_happen_at_their_times_after_each_other_and_after_what_they_wait_for() -> None:
    done = run_script("""
timeline:
  - at: 3 s
    power-off: peers-1
  - wait: 2 s
    power-off: peers-2
  - after: converged
    start: peers-1
    as: first
  - after: {known-by-all: first}
    wait: 4 s
    start: down
""")
    off, second, first, last = done.events
    assert (off.at, second.at) == pytest.approx((3.0, 5.0))
    assert 2.0 < first.at - second.at < 6.0, "a power cut is known after some seconds"
    assert last.at >= first.at + 4.0
    assert last.hosts == ("peers-2",)
    assert done.held


@pytest.mark.slow
def test_one_host_after_another_and_the_end_of_a_fault() -> None:
    done = run_script("""
timeline:
  - at: 1 s
    restart: {hosts: [peers-1, peers-2, peers-3], every: 4 s, away: 2 s}
  - pause: {hosts: peers-4, lasts: 6 s}
expect:
  at-end: [converged]
lasts: 5 s
""", nodes=7)  # fmt: skip
    assert done.held
    reports = [(at, gone, back) for at, host, _, gone, back in done.observations.changes if host == "peers-5"]
    gone = [(at, name) for at, names, _ in reports for name in names]
    assert [name for _, name in gone] == ["peers-1", "peers-2", "peers-3", "peers-4"]
    ends = [at for at, name in gone][:3]
    assert ends == pytest.approx([1.2, 5.2, 9.2], abs=1.0)


@pytest.mark.slow
def test_a_condition_that_never_holds_fails_the_run_and_ends_its_timeline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scenarios.runner.scenario_runner.CONDITION_TIMEOUT", 5.0)
    done = run_script("""
timeline:
  - partition: [[peers], [rest]]
  - after: {unreachable: {hosts: peers-1, to: peers-2}}
    kill: peers-1
    as: never
expect:
  eventually:
    - known-by-all: never
      within: 1 s
      after: never
""")
    assert not done.held
    failures = [one.what for one in done.verdicts if not one.held]
    assert any("peers-1 reaches peers-2" in what for what in failures)
    assert any("did not happen" in what for what in failures)


# Verdicts are true.


@pytest.mark.slow
def test_an_expectation_that_is_met_too_late_fails() -> None:
    text = "timeline: [{power-off: peers-1}]\nexpect: {eventually: [{known-by-all: , within: %s}]}\n"
    late, early = run_script(text % "5 s"), run_script(text % "500 ms")
    assert verdict(late, "known-by-all").held
    assert not verdict(early, "known-by-all").held
    assert "has not noticed it for peers-1" in verdict(early, "known-by-all").what


@pytest.mark.slow
def test_a_partition_makes_two_leaders_that_are_right_each_on_its_side() -> None:
    done = run_script("""
timeline:
  - partition: [[peers-1, peers-2, clients-1], [rest]]
expect:
  eventually:
    - converged:
      within: 60 s
    - one-leader:
      within: 60 s
    - unreachable: {hosts: peers-1, to: peers-3}
      within: 1 s
  at-end:
    - reachable: {hosts: peers-1, to: peers-2}
    - reachable: {hosts: peers-3, to: peers-4}
""", nodes=9)  # fmt: skip
    assert failed(done) == []


@pytest.mark.slow
def test_each_kind_of_check_can_fail() -> None:
    done = run_script("""
timeline:
  - power-off: peers-1
expect:
  always:
    - reachable: {hosts: peers-2, to: peers-3}
  at-end:
    - unreachable: {hosts: peers-2, to: peers-3}
    - no-interface-left: peers-2
    - bounded: {queue: 0}
    - shares-within: {factor: 1.5, hosts: peers-2, to: peers-3, over: peers-4}
    - leads-through: {hosts: peers-2, prefix: "2001:db8::/32", over: peers-3}
lasts: 0
""")
    held = {one.about.split()[1]: one.held for one in done.verdicts}
    assert held.pop("reachable") is True
    assert not any(held.values()), held
    assert len(held) == 5


@pytest.mark.slow
def test_an_outage_is_measured_by_traffic() -> None:
    text = """
timeline:
  - traffic: {hosts: clients-1, to: clients-2}
  - at: 5 s
    power-off: peer of clients-1
  - wait: 10 s
    traffic: {hosts: peers, to: peers, lasts: 1 s}
    as: more
expect: {at-end: [{outage: %s}]}
"""
    assert run_script(text % "8 s").held
    broken = run_script(text % "200 ms")
    assert "clients-1 had no answer from clients-2 for" in verdict(broken, "outage").what


@pytest.mark.slow
def test_a_leave_an_eviction_and_a_new_join_become_known_to_all() -> None:
    done = run_script("""
timeline:
  - leave: peers-2
  - wait: 3 s
    evict: peers-3
  - wait: 3 s
    join: peers-2
    as: again
expect:
  eventually:
    - known-by-all: leave
      within: 2 s
      after: leave
    - known-by-all: evict
      within: 2 s
      after: evict
    - known-by-all: again
      within: 4 s
      after: again
  at-end: [converged, {no-interface-left: peers-3}]
""")
    assert failed(done) == []
    assert set(done.observations.note_counts) == {"evicted"}


@pytest.mark.slow
def test_a_host_whose_certificate_expired_is_no_member_and_is_told_so() -> None:
    hosts = "hosts: {peers: {count: rest}, guests: {count: 2, certified: 3 d}}\n"
    done = run_script("""
timeline:
  - clock: {hosts: peers, jump: 4 d}
    as: some
  - wait: 2 s
    clock: {hosts: everyone, jump: -4 d}
    as: back
  - wait: 2 s
    clock: {hosts: guests, jump: 8 d}
    as: others
  - wait: 2 s
    clock: {hosts: peers, jump: 8 d}
    as: all
expect:
  eventually:
    - converged:
      within: 70 s
      after: all
    - known-by-all: all
      within: 70 s
      after: all
""", hosts=hosts)  # fmt: skip
    assert failed(done) == []
    reports = {(host, what) for _, host, what in done.observations.notes}
    assert {host for host, what in reports if what == "membership-expired"} == {"guests-1", "guests-2"}


@pytest.mark.slow
def test_fields_of_a_later_version_are_kept_and_its_messages_do_no_harm() -> None:
    hosts = "hosts: {peers: {count: 4}, upgraded: {count: 3, speaks: later}}\n"
    script = made("timeline: [{at: 20 s, restart: peers-2}]\nexpect: {at-end: [converged, one-leader]}\n", hosts)
    stage = SimulatedTestbed(script, 7, 1)
    payloads: list[bytes] = []
    stage.world.network.recorder = lambda source, target, payload: payloads.append(payload)
    done = ScenarioRunner(script, stage, 7, 1).run()
    assert done.held
    assert UNKNOWN_PAYLOAD in payloads
    store = stage.store("peers-2", "demo")
    assert store is not None
    raws = [record.raw for record in store.replica.records.values()]
    assert sum(b'"later":"what nobody knows"' in raw for raw in raws) == 3


@pytest.mark.slow
def test_a_peer_that_moves_is_reached_where_it_is_once_all_know_it() -> None:
    script = made("timeline: [{at: 2 s, roam: peers-2}, {wait: 32 s, restart: peers-3}]\n"
                  "expect: {eventually: [{converged: , within: 10 s}], always: [no-live-node-pruned]}\n")  # fmt: skip
    stage = SimulatedTestbed(script, 7, 1)
    moved, before = stage.hosts["peers-2"], stage.hosts["peers-2"].address
    assert ScenarioRunner(script, stage, 7, 1).run().held
    assert moved.address != before
    for name in stage.hosts:
        members = stage.hosts[name].mesh_views[stage.ids["demo"]].members
        assert [endpoint.host for endpoint in members[moved.key].record.gossip] == [moved.address]


@pytest.mark.slow
def test_an_exit_that_withdraws_is_left_for_the_other() -> None:
    hosts = 'hosts: {peers: {count: rest}, exits: {count: 2, advertises: "2001:db8:1::/48"}}\n'
    done = run_script("""
timeline:
  - withdraw: exits-1
  - wait: 5 s
    advertise: exits-1
  - wait: 5 s
    withdraw: exits-2
    as: other
expect:
  eventually:
    - leads-through: {hosts: peers, prefix: "2001:db8:1::/48", over: exits-2}
      within: 3 s
      after: withdraw
    - leads-through: {hosts: peers, prefix: "2001:db8:1::/48", over: exits-1}
      within: 3 s
      after: other
""", hosts=hosts)  # fmt: skip
    assert failed(done) == []


# The command.


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "made.yaml"
    text = "timeline: [{power-off: leader}]\nexpect: {eventually: [{known-by-all: , within: 5 s}]}\n"
    path.write_text(HOSTS + text)
    return path


@pytest.mark.slow
def test_a_run_says_by_its_status_whether_all_held(file: Path) -> None:
    held = scenario("run", str(file), "--nodes", "6")
    assert held.exit_code == PASSED, held.output
    assert "holds line 3: eventually: known-by-all" in held.stdout
    assert "power-off peers-" in held.stderr
    file.write_text(file.read_text().replace("5 s", "1 s"))
    failing = scenario("run", str(file), "--nodes", "6", "--quiet")
    assert failing.exit_code == FAILED
    assert "FAILS line 3" in failing.stdout
    assert f"again: smeg-scenario run {file} --nodes 6 --seed 1" in failing.stderr


@pytest.mark.slow
def test_a_script_that_cannot_be_run_is_refused_before_the_run(file: Path) -> None:
    real = scenario("run", str(file), "--world", "real", "--nodes", "65")
    assert real.exit_code == INVALID
    assert "hint: at most --nodes 64" in real.stderr
    assert scenario("run", str(file), "--nodes", "2").exit_code == INVALID
    file.write_text(HOSTS + "expect: {at-end: [bounded]}\n")
    blind = scenario("run", str(file), "--nodes", "6")
    assert blind.exit_code == PASSED
    assert "not in the simulated world: bounded: memory" in blind.stderr


@pytest.mark.slow
def test_a_verdict_names_the_checks_that_this_world_cannot_make(file: Path) -> None:
    file.write_text(HOSTS + "expect: {at-end: [bounded, one-leader]}\n")
    output = scenario("run", str(file), "--nodes", "6").stdout
    assert "at-end: bounded — it held (not checked here: bounded: memory)\n" in output
    assert "at-end: one-leader — it held\n" in output, "it stands on the same line"


@pytest.mark.slow
def test_a_number_of_hosts_that_a_script_cannot_have_is_refused_with_its_line(file: Path) -> None:
    file.write_text("hosts: {peers: {count: 3}}\ntimeline: [{kill: leader}]\n")
    refused = scenario("run", str(file), "--nodes", "1000")
    assert refused.exit_code == INVALID
    assert f"error: {file}:1: hosts: their counts add up to 3, not 1000\nhint: --nodes 3" in refused.stderr
    assert "3 hosts" in scenario("run", str(file)).stdout
    file.write_text("hosts: {peers: {count: rest}}\ntimeline: [{kill: peers-99}]\n")
    checked = scenario("check", str(file))
    assert checked.exit_code == INVALID
    assert f"error: {file}:2: there is no peers-99 among 50 peers of 50 hosts" in checked.stderr


@pytest.mark.slow
def test_an_actor_that_fails_is_a_failure_of_the_run(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    break_heartbeat_actor(monkeypatch)
    failing = scenario("run", str(file), "--nodes", "6", "--seeds", "2", "--quiet")
    assert failing.exit_code == FAILED
    assert failing.stdout.count("run: goes on to its end — heartbeat@") == 2
    assert failing.stdout.count("FAILS made: 6 hosts") == 2
    assert "ZeroDivisionError('put in')" in failing.stdout
    assert "--seed 2" in failing.stderr


@pytest.mark.slow
def test_check_and_list() -> None:
    right = scenario("check", *(str(path) for path in LIBRARY.glob("*.yaml")))
    assert right.exit_code == PASSED, right.output
    assert scenario("check", "leader-dies").exit_code == PASSED
    wrong = scenario("check", "leader-dies", str(ROOT / "setup.cfg"))
    assert wrong.exit_code == INVALID
    listed = scenario("list")
    assert len(listed.stdout.splitlines()) >= 20
    assert "leader-dies " in listed.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "nodes"),
    [
        ("peer-of-a-client-dies", "6"),
        pytest.param("two-homes", "8", marks=pytest.mark.long),
        pytest.param("udp-blocked", "12", marks=pytest.mark.long),
    ],
)
def test_equal_seeds_give_equal_runs_in_two_processes(name: str, nodes: str, tmp_path: Path) -> None:
    """Each process has another seed for hashes."""
    arguments = ["run", name, "--nodes", nodes, "--quiet", "--report"]
    other = [sys.executable, "-m", "scenarios.run", *arguments, tmp_path / "other"]
    subprocess.run(other, cwd=ROOT, env={**os.environ, "PYTHONHASHSEED": "4242"}, check=True)
    assert scenario(*arguments, tmp_path / "own").exit_code == PASSED
    for kind in ("json", "html"):
        one, two = (next((tmp_path / folder).glob(f"*.{kind}")).read_bytes() for folder in ("own", "other"))
        assert one == two


@pytest.mark.slow
def test_another_seed_gives_another_run(file: Path) -> None:
    traces = re.findall(r"trace (\w+)", scenario("run", file, "--nodes", "4", "--seeds", "2", "--quiet").stdout)
    assert len(set(traces)) == 2


@pytest.mark.slow
def test_a_record_replays_and_one_that_was_altered_does_not(tmp_path: Path, file: Path) -> None:
    assert scenario("run", str(file), "--nodes", "6", "--report", str(tmp_path / "out")).exit_code == PASSED
    (record,) = (tmp_path / "out").glob("*.json")
    file.unlink()
    same = scenario("replay", str(record), "--quiet")
    assert same.exit_code == PASSED, same.output
    assert "the same run, byte for byte" in same.stdout
    fields = orjson.loads(record.read_bytes())
    fields["marks"][4] = "0" * 16
    record.write_bytes(orjson.dumps(fields))
    other = scenario("replay", str(record), "--quiet")
    assert other.exit_code == FAILED
    assert "the run differs from second 5 on" in other.stdout


@pytest.mark.parametrize("content", ["", "{}", "[]", "null", '{"form": 1}', '{"form": 2, "source": 5}'])
def test_a_file_that_is_no_record_is_refused(tmp_path: Path, content: str) -> None:
    path = tmp_path / "record.json"
    path.write_text(content)
    refused = scenario("replay", str(path))
    assert refused.exit_code == INVALID
    assert str(path) in refused.stderr
