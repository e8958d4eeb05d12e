"""Soaking: the seed determines what is run, failures are kept, and a later run goes on where the last one ended."""

import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from actors.heartbeat import failure_detector
from actors.heartbeat.core import Heartbeat
from actors.heartbeat.local_health import LocalHealth
from scenarios.real.processes import children
from scenarios.runner.exit_status import FAILED, INVALID, PASSED
from scenarios.runner.run_record import Run
from scenarios.script.reading import parse
from scenarios.searching.attempt import Outcome, attempt
from scenarios.searching.soaking import MAX_KEPT, SoakState, load, save
from smeg.errors import LocalError
from tests.edges.interfaces import until
from tests.scenarios.running import break_heartbeat_actor, scenario

pytestmark = pytest.mark.slow


def test_a_soak_counts_its_scripts_and_continues_where_it_ended(tmp_path: Path) -> None:
    # This seed draws a short script with few hosts.
    first = scenario("soak", "--hours", "0.005", "--minutes", "1", "--seed", "46", "--keep", str(tmp_path))
    assert first.exit_code == PASSED, first.output
    assert "seeds 46 to " in first.stdout
    account = load(tmp_path, 1)
    assert account.first == 46
    assert account.hours >= 0.005
    assert account.scripts == account.following - 46 > 0
    second = scenario("soak", "--minutes", "0", "--keep", str(tmp_path))
    assert f"continues with seed {account.following}" in second.stderr
    assert load(tmp_path, 1) == account


@pytest.mark.long
@pytest.mark.skipif(not sys.platform.startswith("linux"), reason="it looks into /proc")
def test_its_processes_end_with_it_however_it_ends() -> None:
    command = [sys.executable, "-m", "scenarios.run", "soak", "--minutes", "5", "--jobs", "2"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as soaking:
        # Besides the two jobs, there is the resource tracker of Python's `multiprocessing`.
        until(lambda: len(children(soaking.pid)) >= 3)
        started = children(soaking.pid)
        soaking.kill()
    until(lambda: not any(Path(f"/proc/{pid}/exe").exists() for pid in started))


def test_a_folder_that_cannot_be_written_is_found_before_anything_is_run(tmp_path: Path) -> None:
    (tmp_path / "taken").write_text("")
    refused = scenario("soak", "--minutes", "1", "--keep", str(tmp_path / "taken" / "kept"))
    assert refused.exit_code == INVALID
    assert "cannot write" in refused.stderr
    assert refused.stdout == ""


def test_an_account_adds_up() -> None:
    account = SoakState(1, 1)
    account.add(1, Outcome({}, 1800.0, Counter({"kill": 2, "start": 2})))
    account.add(2, Outcome({"converged": "not"}, 1800.0, Counter({"kill": 1})))
    assert (account.hours, account.faults, account.scripts, account.following) == (1.0, 3, 2, 3)
    assert account.failed == {"2": {"converged": "not"}}
    for seed in range(3, MAX_KEPT + 5):
        account.add(seed, Outcome({"converged": "not"}))
    assert (len(account.failed), account.unkept) == (MAX_KEPT, 3)


@pytest.mark.parametrize(
    "content", ["", "[]", '{"form": 2}', '{"form": 1, "version": "1", "first": -1, "following": 2}']
)
def test_a_file_that_is_no_account_is_refused(tmp_path: Path, content: str) -> None:
    (tmp_path / "soak.json").write_text(content)
    refused = scenario("soak", "--minutes", "0", "--keep", str(tmp_path))
    assert refused.exit_code == INVALID
    assert "not the report of a soak" in refused.stderr
    with pytest.raises(LocalError):
        load(tmp_path, 1)
    save(SoakState(3, 4), tmp_path)
    assert load(tmp_path, 1) == SoakState(3, 4)


# The result of an attempt.

SCRIPT = """
hosts: {peers: {count: 5}}
timeline: [{at: 2 s, isolate: {hosts: peers-1, receiving: yes}}, {wait: 9 s, kill: clients-9 }, {wait: 30 s, heal: }]
expect: {always: [no-live-node-pruned], at-end: [one-leader]}
"""


@pytest.mark.long
def test_a_failure_has_the_kind_of_its_check_and_may_end_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    script = parse(SCRIPT.replace("{wait: 9 s, kill: clients-9 }, ", ""), "made.yaml")
    assert attempt(Run(script, 5, 1, "simulated")).failures == {}
    monkeypatch.setattr(Heartbeat, "_may_be_cut_off", lambda self, now: False)
    monkeypatch.setattr(LocalHealth, "works", lambda self, now: True)
    monkeypatch.setattr(failure_detector, "QUORUM", 1)
    monkeypatch.setattr(failure_detector, "MIN_SUSPECTING", 1)
    # Whether the others follow the deaf node depends on the order of the heartbeats, and so on the seed.
    runs = (Run(script, 5, seed, "simulated") for seed in range(1, 41))
    failing = next(run for run in runs if "no-live-node-pruned" in attempt(run).failures)
    assert attempt(failing, ["no-live-node-pruned"]).seconds < attempt(failing).seconds - 10.0


def test_an_actor_that_fails_is_a_kind_of_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    break_heartbeat_actor(monkeypatch)
    found = attempt(Run(parse("hosts: {peers: {count: 3}}\n", "made.yaml"), 3, 1, "simulated"))
    assert list(found.failures) == ["heartbeat failed: ZeroDivisionError"]


def test_an_event_that_cannot_be_is_a_kind_of_failure() -> None:
    script = parse("hosts: {peers: {count: 3}}\ntimeline: [{power-off: everyone}, {kill: running}]\n", "made.yaml")
    assert list(attempt(Run(script, 3, 1, "simulated")).failures) == ["kill cannot be done"]


def test_the_command_says_how_to_repeat_a_failure(tmp_path: Path) -> None:
    save(SoakState(1, 8, 10.0, 7, {"kill": 1}, {"7": {"converged": "eventually: converged: not"}}), tmp_path)
    result = scenario("soak", "--minutes", "0", "--keep", str(tmp_path))
    assert result.exit_code == FAILED
    assert "drawn-7: eventually: converged: not" in result.stdout
    assert "smeg-scenario draw 7" in result.stdout
    assert scenario("draw", "7").stdout.startswith("name: drawn-7\n")
