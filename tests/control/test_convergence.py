"""`converge` says whether the other members hold the same documents as this node: never too early, and always in the
end. `ping` also shows the path to a member."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from actors.control.reports.status.convergence import check_convergence
from scenarios.simulated.simulation import Host, World
from smeg.client.pings import parse_ping_summary
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.typed import typed


def converge(host: Host) -> dict[str, Any]:
    return check_convergence(host.dashboard.find("demo"), host.key)


def formed(seed: int, hosts: int) -> World:
    world = World(seed, hosts, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    settled = world.run(60.0, lambda: all(converge(host)["converged"] for host in world.hosts))
    assert settled, "a mesh in which nothing changes converges"
    return world


def alias(of: Host, among: Host) -> str:
    return next(str(row["alias"]) for row in among.dashboard.members("demo")["members"] if row["name"] == of.name)


@pytest.mark.slow
@settings(max_examples=3, deadline=None)
@given(st.integers(0, 10**6), st.integers(0, 4))
def test_a_member_that_is_reported_as_agreeing_has_the_change(seed: int, writer: int) -> None:
    world = formed(seed, 5)
    own = world.hosts[writer]
    before = converge(own)["digest"]
    world.network.loss = 0.05
    own.ask("put-alias", mesh="demo", alias="new")

    def converged() -> bool:
        answer = converge(own)
        view = own.dashboard.find("demo")
        if answer["digest"] == before or view.comparison is None or view.comparison.root != view.digest:
            return False
        agreeing = {view.display_name(key) for key in view.comparison.agreeing}
        assert all(alias(own, host) == "new" for host in world.hosts if host.name in agreeing)
        assert agreeing.isdisjoint(row["name"] for row in answer["lacking"])
        return bool(answer["converged"])

    assert world.run(60.0, converged)


def test_an_unreachable_member_is_lacking_until_it_is_pruned() -> None:
    world = formed(7, 3)
    own, other, cut = world.hosts
    cut.stall(60.0)
    own.ask("put-alias", mesh="demo", alias="new")
    assert world.run(10.0, lambda: [row["name"] for row in converge(own)["lacking"]] == [cut.name])
    assert not converge(own)["converged"]
    assert alias(own, other) == "new"
    assert world.run(40.0, lambda: converge(own)["converged"])
    assert converge(own)["alive"] == 1


def test_a_mesh_of_one_member_has_converged() -> None:
    world = World(1, 1)
    world.start()
    world.form()
    answer = converge(world.hosts[0])
    assert (answer["converged"], answer["alive"], answer["heard"]) == (True, 0, 0)


@pytest.mark.slow
def test_a_large_mesh_is_reported_as_only_partly_checked() -> None:
    answer = converge(formed(3, 12).hosts[0])
    assert answer["heard"] < answer["alive"] == 11
    assert not answer["whole"]


COUNTS = {"agreeing": 2, "heard": 2, "alive": 2, "whole": True}
YES = {"mesh": {}, "digest": "aa", "converged": True, **COUNTS, "lacking": []}
NO = {**YES, "converged": False, "agreeing": 1, "lacking": [{"node": "n", "name": "lyon"}]}


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        yield daemon


def test_converge_has_an_exit_status_and_names_outdated_members(daemon: CannedDaemon) -> None:
    daemon.answers["converge"] = YES
    assert typed(daemon, "converge", "paris").exit_code == 0
    daemon.answers["converge"] = NO
    result = typed(daemon, "converge", "paris")
    assert result.exit_code == 3
    assert "lacking: lyon" in result.stderr
    assert orjson.loads(typed(daemon, "converge", "paris", "--json").stdout) == NO


@pytest.mark.slow
def test_converge_waits_for_stable_agreement_or_the_timeout(daemon: CannedDaemon) -> None:
    other = {**YES, "digest": "bb"}
    answers: Iterator[dict[str, Any]] = iter([NO, YES, other, *[other] * 3])
    daemon.answers["converge"] = lambda _: next(answers)
    assert typed(daemon, "converge", "paris", "--wait").exit_code == 0
    assert len(daemon.asked) == 6
    daemon.answers["converge"] = NO
    result = typed(daemon, "converge", "paris", "--wait", "--timeout", "0.3")
    assert result.exit_code == 1
    assert "lyon" in result.stderr


def knows_path(daemon: CannedDaemon, **fields: Any) -> None:
    """`why` also answers whether the rules allow a ping."""
    path = {"destination": "::1", "name": "lyon", "reached": True, "steps": [], "problem": "", "notes": []}
    daemon.answers["why"] = {**path, "interface": "smeg-paris", "allowed": True, **fields}


def test_ping_asks_for_the_path_and_pings_the_address(
    daemon: CannedDaemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    step = {"mesh": "paris", "from": "here", "to": "lyon", "rule": "it has the address ::1"}
    knows_path(daemon, steps=[step])
    fake = tmp_path / "ping"
    fake.write_text("#!/bin/sh\necho asked $*\necho '2 packets transmitted, 1 received, 50% packet loss, time 1ms'\n"
                    "echo 'rtt min/avg/max/mdev = 0.020/0.025/0.030/0.005 ms'\n")  # fmt: skip
    fake.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    answer = orjson.loads(typed(daemon, "ping", "lyon", "--count", "2", "--json").stdout)
    assert daemon.asked[0].arguments == {"destination": "lyon"}
    assert (answer["steps"], answer["sent"], answer["received"], answer["mean_ms"]) == ([step], 2, 1, 0.025)
    shown = typed(daemon, "ping", "lyon")
    assert shown.exit_code == 0
    assert "here > lyon" in shown.stdout
    fake.write_text("#!/bin/sh\nexit 1\n")
    assert typed(daemon, "ping", "lyon").exit_code == 1


def test_a_ping_that_cannot_run_says_why(daemon: CannedDaemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    knows_path(daemon, notes=["a note"])
    fake = tmp_path / "ping"
    fake.write_text("#!/bin/sh\necho 'ping: connect: Network is unreachable' >&2\nexit 2\n")
    fake.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    answer = orjson.loads(typed(daemon, "ping", "lyon", "--json").stdout)
    assert (answer["sent"], answer["notes"]) == (0, ["a note", "ping: connect: Network is unreachable"])


def test_the_summary_of_busybox_is_understood() -> None:
    output = "3 packets transmitted, 2 packets received, 33% packet loss\nround-trip min/avg/max = 0.1/0.2/0.3 ms\n"
    assert parse_ping_summary(output) == {"sent": 3, "received": 2, "least_ms": 0.1, "mean_ms": 0.2, "most_ms": 0.3}


def test_a_destination_without_a_path_is_not_pinged(daemon: CannedDaemon) -> None:
    knows_path(daemon, reached=False, problem="it is thought dead")
    result = typed(daemon, "ping", "lyon", "--json")
    assert result.exit_code == 1
    assert orjson.loads(result.stdout)["error"]["code"] == "not-reached"
    assert "it is thought dead" in result.stderr


@settings(deadline=None)
@given(st.text())
def test_any_output_of_ping_can_be_parsed(output: str) -> None:
    assert parse_ping_summary(output)["sent"] >= 0
