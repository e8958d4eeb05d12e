"""`make bench` prints the figures of a part as a table."""

import re
from math import inf

import pytest
from click.testing import CliRunner

from tests.helpers.nodes import wait_for, wait_for_value
from tests.measuring import admin_commands
from tests.measuring.bench import main
from tests.measuring.crowd import MESH
from tests.measuring.crowded_trials import Trial
from tests.measuring.recovery import steady_from
from tests.measuring.watching import Prunes


@pytest.mark.slow
@pytest.mark.parametrize("part", ["deaths-among-peers", "deaths-among-clients", "deaths-of-relays"])
@pytest.mark.long
def test_deaths_are_known_in_time_although_work_takes_time(part: str) -> None:
    shown = CliRunner().invoke(main, ["--part", part, "--size", "24"], catch_exceptions=False)
    assert "| always: no-live-node-pruned | it held |" in shown.stdout
    assert len(re.findall(r"known-by-all.* \| after [0-9.]+ s \|", shown.stdout)) == 5


@pytest.mark.slow
def test_a_simulated_mesh_is_measured() -> None:
    shown = CliRunner().invoke(main, ["--part", "idle", "--size", "6"], catch_exceptions=False)
    assert shown.exit_code == 0
    assert "| idle, 6 | |\n|---|---|\n| always: no-live-node-pruned | it held |\n" in shown.stdout
    assert "| sent by a host, on average | " in shown.stdout


def figures(*arguments: str) -> dict[str, str]:
    shown = CliRunner().invoke(main, arguments, catch_exceptions=False)
    assert shown.exit_code == 0, shown.stdout
    rows = (line.strip("| ").partition(" | ") for line in shown.stdout.splitlines())
    return {figure: value for figure, _, value in rows}


@pytest.mark.slow
def test_with_two_peers_each_peer_has_all_clients() -> None:
    assert figures("--part", "spread", "--size", "20")["clients of each of 2 peers"].startswith("mean 20; ")


@pytest.mark.slow
def test_the_cpu_time_of_status_is_measured() -> None:
    assert re.fullmatch(r"[1-9]\d* ms", figures("--part", "status", "--size", "1")["CPU time of status"])


@pytest.mark.slow
def test_emulated_clients_join_and_die(world) -> None:
    trial = Trial(world, clients=5, newcomers=1)
    assert trial.start() < inf
    prunes = Prunes(trial.peer, trial.deaths, 0)
    trial.crowd.join()
    dead = trial.kill(1)
    expected = {"peer": "alive", "c0": "pruned"} | {f"c{number}": "alive" for number in range(1, 6)}
    wait_for_value("the members", lambda: trial.peer.states(MESH), expected, 20)
    wait_for("the log has the death", lambda: prunes.seconds_until_known(dead) != [inf], 5)
    assert Prunes(trial.peer, {}, 0).false() > prunes.false()
    trial.crowd.check_program()


@pytest.mark.long
def test_each_command_of_an_admin_is_timed_in_both_forms(world) -> None:
    timed = dict(admin_commands.measure_company(10, 10, checkout=None))
    assert len(timed) == 2 * len(admin_commands.commands(""))


@pytest.mark.long
def test_the_journal_is_measured(world) -> None:
    measured = figures("--part", "journal", "--size", "5")
    assert measured["replaced versions in the journal"].startswith(f"{5 * 28}, "), "a replica keeps two versions"
    assert measured["the journal is full"] == "never"


def test_traffic_is_back_only_when_nearly_all_echoes_are_answered() -> None:
    lossy = [tenth / 10 for tenth in range(0, 100, 4)]
    steady = [tenth / 10 for tenth in range(120, 200) if tenth != 130]
    assert steady_from(lossy) == steady_from(lossy + steady[:30]) == inf
    assert steady_from(lossy + steady) == 12.0
