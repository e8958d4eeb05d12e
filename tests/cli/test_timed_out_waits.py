"""A command whose wait times out says what it has not seen, and does not report success."""

from itertools import chain, repeat
from typing import Any

import pytest

from smeg.commands.names import ADD_SERVICE_ADDRESS, LIST_NAMES
from smeg.errors import Problem
from tests.cli.commands import MADE, STATUS, run
from tests.helpers.canned_daemon import CannedDaemon

HOME = {"name": "home", "id": "p" * 32, "state": "active"}
SECOND_DAEMON = {"code": "second-daemon", "message": "another daemon answers in home", "hint": "stop the other"}


@pytest.fixture(autouse=True)
def _short_waits(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.cli.setup.mesh_wait.START_TIMEOUT_SECONDS", 0.0)
    monkeypatch.setattr("smeg.cli.setup.reply_wait._FIRST_REPLY_TIMEOUT", 0.0)
    monkeypatch.setattr("smeg.client.rules_wait.LOAD_TIMEOUT_SECONDS", 0.0)
    # These would depend on the services and the programs of the host that runs the test.
    running = {"started": False, "at_boot": True, "changed": False}
    monkeypatch.setattr("smeg.cli.setup.daemon_options.ensure_running", lambda _: running)
    monkeypatch.setattr("smeg.client.rules_wait.find_program", lambda name: name)
    daemon.answers |= {"status": STATUS, "list-meshes": {"meshes": [HOME]}, "members": {"members": []}}


@pytest.mark.parametrize("active_answers", [0, 1])
def test_up_names_the_second_daemon_even_if_it_pauses_meanwhile(daemon: CannedDaemon, active_answers: int) -> None:
    states = chain(repeat("active", active_answers), repeat("paused"))
    daemon.answers["list-meshes"] = lambda _: {"meshes": [{**HOME, "state": next(states)}]}
    daemon.answers["status"] = {**STATUS, "problems": [SECOND_DAEMON]}
    done = run(daemon, "up", "--no-invite")
    assert done.exit_code == 1
    assert done.output.splitlines() == ["error: another daemon answers in home", "hint: stop the other"]


@pytest.mark.parametrize("failure", ["name-taken", "daemon-stopping", "unknown-mesh"])
def test_up_says_that_this_machine_was_replaced_while_its_mesh_is_still_ending(daemon, failure):
    replaced = {"code": "replaced", "message": "another machine has taken its place", "hint": "join again"}
    refusal = Problem(failure, "a consequence", "none")
    daemon.answers |= {"new-mesh": refusal, "members": refusal}
    daemon.answers["list-meshes"] = {"meshes": [] if failure == "name-taken" else [HOME]}

    def status(_):
        has_failed = any(each.name in ("new-mesh", "members") for each in daemon.asked)
        return {**STATUS, "problems": [replaced] if has_failed else []}

    daemon.answers["status"] = status
    done = run(daemon, "up", "--no-invite")
    assert (done.exit_code, done.stderr.splitlines()[0]) == (1, "error: another machine has taken its place")


@pytest.mark.parametrize("state", ["joining", "starting", "restarting"])
def test_up_fails_unless_every_mesh_becomes_active(daemon: CannedDaemon, state: str) -> None:
    daemon.answers["list-meshes"] = {"meshes": [HOME, {"name": "work", "id": "w" * 32, "state": state}]}
    done = run(daemon, "up", "--no-invite")
    assert done.exit_code == 1
    assert f"the mesh work is still {state}" in done.stderr


def test_up_fails_if_it_has_joined_but_learns_of_no_member(daemon: CannedDaemon) -> None:
    problems = repeat([{"code": "not-joined"}], 2)  # The first answer only shows that the daemon runs.
    daemon.answers["status"] = lambda _: {**STATUS, "problems": next(problems, [])}
    done = run(daemon, "up", "--no-invite")
    assert done.exit_code == 1
    assert "knows no other member" in done.stderr


def test_up_says_that_a_restored_node_still_waits_for_a_member(daemon: CannedDaemon) -> None:
    waiting = {"code": "awaits-member", "message": "publishes no new name", "hint": "start such a member"}
    daemon.answers["status"] = {**STATUS, "problems": [waiting]}
    done = run(daemon, "up", "--no-invite", "--no-ping")
    assert "problem: publishes no new name" in done.stderr


def test_up_says_that_the_rules_were_not_loaded(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.client.rules_wait.find_program", lambda _: None)
    daemon.answers["rules-loaded"] = {"highest": 2, "loaded": False}
    done = run(daemon, "up", "--no-invite")
    assert done.exit_code == 3
    assert "has not loaded the rules" in done.stderr


def rules_in_force(*states: str) -> dict[str, Any]:
    members = [{"name": "pi", "state": state, "has_tunnels": True} for state in states]
    return {"text": "allow: []", "version": 2, "members": members}


@pytest.mark.parametrize(
    ("states", "status", "summary"),
    [
        (["not yet"] * 5, 3, "problem: 0 of 5"),
        (["enforced", "not yet"], 3, "problem: 1 of 2"),
        (["enforced", "cannot"], 3, "problem: 1 of 2"),
        (["enforced", "off"], 0, "done: 1 of 2"),
    ],
)
def test_rules_status_is_done_only_if_no_online_member_lags(
    daemon: CannedDaemon, states: list[str], status: int, summary: str
) -> None:
    daemon.answers["rules"] = rules_in_force(*states)
    done = run(daemon, "rules", "status", "home")
    assert done.exit_code == status
    assert done.stdout.startswith(summary)


def test_a_rollback_is_not_done_until_this_host_has_loaded_it(daemon: CannedDaemon) -> None:
    daemon.answers |= {"rules-undo": {"version": 2}, "rules-loaded": {"highest": 2, "loaded": False}}
    done = run(daemon, "rules", "undo", "home")
    assert done.exit_code == 3
    assert "done" not in done.output


def test_rules_that_are_signed_while_documents_are_lost_are_no_error(daemon, monkeypatch):
    monkeypatch.setattr("smeg.client.rules_wait.STALE_PROBLEM_SECONDS", 0.0)
    daemon.answers |= {"rules-undo": {"version": 2}, "rules-loaded": Problem("documents-lost", "tags are lost", "")}
    done = run(daemon, "rules", "undo", "home")
    assert done.exit_code == 0
    assert ("accept-loss home" in done.output, "in force" in done.output) == (True, False)


def test_a_service_address_says_that_no_provider_has_reported(daemon: CannedDaemon) -> None:
    added = {"mesh": MADE["mesh"], "name": "web.home.smeg"}
    records = {"names": [{"name": added["name"], "state": "active"}]}
    daemon.answers |= {ADD_SERVICE_ADDRESS.name: added, "shares": {}, LIST_NAMES.name: records}
    done = run(daemon, "name", "add", "home", "web", "--served-by", "pi", "--port", "80", "--timeout", "1")
    assert done.exit_code == 3
    assert "not known yet whether a provider serves" in done.stderr
