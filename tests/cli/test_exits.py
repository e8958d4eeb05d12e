"""`smeg-cli exit` says "done" only when the exit works, pauses it, and refuses loops. The API does the same."""

import json
from collections.abc import Mapping
from typing import Any

import pytest

from smeg.errors import Problem
from tests.api.api_service import api_service
from tests.api.canned_meshes import WEBHOOK
from tests.cli.commands import STATUS, process, run
from tests.helpers.canned_daemon import CannedDaemon

OWN, OSLO, ROME = STATUS["node"], "o" * 52, "r" * 52
WORKS = {"works": True, "notes": []}
SILENT = {"works": False, "problem": {"code": "exit-no-answer", "message": "nothing is answered", "hint": "look"}}


def prepare(daemon: CannedDaemon, oslo: tuple[str, ...] = (), rome: tuple[str, ...] = (), **known: object) -> None:
    """Two exits, each with the ids of the exits that it uses."""
    rows = [
        {"name": name, "node": node, "ipv4": True, "uses": list(uses)}
        for name, node, uses in (("oslo", OSLO, oslo), ("rome", ROME, rome))
    ]
    meshes = [{"id": "m" * 26, "name": "home", "may_offer": True}]
    exits = {"uses": False, "offers": False, "uses_exits": [], "paused_until": None, "exits": rows, "meshes": meshes}
    daemon.answers |= {"exits": exits | known, "status": STATUS, "exit": {}, "exit-check": WORKS}
    daemon.answers["notify-list"] = {"webhooks": []}


def changes(daemon: CannedDaemon) -> list[Mapping[str, Any]]:
    return [each.arguments for each in daemon.asked if each.name == "exit"]


def test_use_returns_as_soon_as_the_exit_works(daemon: CannedDaemon) -> None:
    prepare(daemon)
    results = [WORKS, SILENT, SILENT]
    daemon.answers["exit-check"] = lambda _: results.pop()
    done = run(daemon, "exit", "use", "oslo", "--local-names")
    assert (done.exit_code, results) == (0, [])
    assert "done: traffic to the internet goes through oslo" in done.stderr
    assert changes(daemon) == [{"use": True, "node": OSLO, "name": "oslo", "or_direct": False, "local_names": True}]


@pytest.mark.parametrize("or_direct", [(), ("--or-direct",)])
def test_an_exit_that_does_not_answer_is_reported_and_stays_set(
    daemon: CannedDaemon, or_direct: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smeg.cli.network.exits.EXIT_CHECK_SECONDS", 0.1)
    prepare(daemon)
    daemon.answers["exit-check"] = SILENT
    done = run(daemon, "exit", "use", *or_direct)
    assert (done.exit_code, len(changes(daemon))) == (3, 1)
    assert "error: nothing is answered" in done.stderr
    assert "done:" not in done.stderr
    assert ("the kill switch blocks" in done.stderr) == (not or_direct)


@pytest.mark.parametrize(
    ("webhook", "said"),
    [({}, "with --direct"), ({"configured": True}, "`direct: true`"), ({"direct": True}, "bypass the kill switch")],
)
def test_use_says_what_the_kill_switch_does_to_alerts(daemon: CannedDaemon, webhook: dict, said: str) -> None:
    prepare(daemon)
    daemon.answers["notify-list"] = {"webhooks": [WEBHOOK | webhook]}
    assert said in run(daemon, "exit", "use").stderr
    assert "alerts" not in run(daemon, "exit", "use", "--or-direct").stderr


def test_use_and_list_tell_the_exit_in_use_from_idle_and_denied_ones(daemon: CannedDaemon) -> None:
    prepare(daemon, uses=True, uses_exits=[OSLO, ROME])
    rows = daemon.answers["exits"]["exits"]
    rows[1]["used"] = True
    rows.append({"name": "bern", "node": "b" * 52, "denied": True, "ipv4": False})
    assert "goes through rome\nnote: on standby: oslo\n" in run(daemon, "exit", "use").stderr
    result = json.loads(run(daemon, "--json", "exit", "use").stdout)
    assert (result["exits"], result["used"]) == (["oslo", "rome"], ["rome"])
    bern, oslo, rome = run(daemon, "exit", "list").stdout.splitlines()[1:]
    assert ("not allowed" in bern, "standby" in oslo, "in use" in rome) == (True, True, True)


def test_an_offline_exit_is_not_on_standby(daemon: CannedDaemon) -> None:
    prepare(daemon, uses=True, uses_exits=[OSLO, ROME])
    oslo, rome = daemon.answers["exits"]["exits"]
    oslo["state"], rome["used"] = "pruned", True
    assert "standby" not in run(daemon, "exit", "list").stdout
    assert "standby" not in run(daemon, "exit", "use").stderr


def test_a_warning_of_the_test_is_shown(daemon: CannedDaemon) -> None:
    prepare(daemon)
    daemon.answers["exit-check"] = {"works": True, "notes": [{"code": "x", "message": "no names", "hint": "look"}]}
    done = run(daemon, "exit", "use")
    assert (done.exit_code, "warning: no names" in done.stderr) == (0, True)


def test_use_prints_the_exceptions_in_force_and_those_that_it_has_removed(daemon: CannedDaemon) -> None:
    prepare(daemon, exceptions=["192.0.2.0/24", "203.0.113.0/24"])
    in_force = {"exceptions": ["203.0.113.0/24", "user:65534"]}
    daemon.answers["exit"] = lambda _: daemon.answers["exits"].update(in_force) or {}
    said = run(daemon, "exit", "use", "--except", "user:nobody", "--except", "203.0.113.0/24").stderr
    assert changes(daemon)[0]["exceptions"] == ["user:nobody", "203.0.113.0/24"]
    assert "these bypass the exit node: 203.0.113.0/24, user:65534 (nobody)\n" in said
    assert "these no longer bypass the exit node: 192.0.2.0/24\n" in said
    assert "still asks through the exit node" in said
    in_force["exceptions"] = []
    said = run(daemon, "exit", "use").stderr
    assert "no longer bypass the exit node: 203.0.113.0/24, user:65534" in said
    assert "still asks" not in said


def test_the_api_takes_exceptions(daemon: CannedDaemon) -> None:
    prepare(daemon, exceptions=["user:65534"])
    with api_service(daemon.path) as api:
        used = api.does("PUT", "/api/v2/exits/used", {"exceptions": ["user:nobody"]})
    assert changes(daemon)[0]["exceptions"] == ["user:nobody"]
    assert used["exceptions"] == ["user:65534"]


@pytest.mark.parametrize("state", [{"uses": True}, {"paused_until": 1_900_000_000}])
def test_an_exit_is_paused_and_a_pause_is_extended(daemon: CannedDaemon, state: dict[str, Any]) -> None:
    prepare(daemon, **state)
    done = run(daemon, "exit", "off", "--for", "5m")
    assert (done.exit_code, changes(daemon)) == (0, [{"use": False, "for": 300}])
    assert "for 5m" in done.stderr


def test_there_is_no_pause_without_an_exit_in_use(daemon: CannedDaemon) -> None:
    prepare(daemon)
    done = run(daemon, "exit", "off", "--for", "5m")
    assert (done.exit_code, changes(daemon)) == (1, [])
    assert "uses no exit" in done.stderr


@pytest.mark.slow
def test_there_is_no_pause_without_a_daemon(daemon: CannedDaemon) -> None:
    with process(daemon.path.with_name("none.sock"), "exit", "off", "--for", "5m") as command:
        assert b"nothing would end the pause" in command.communicate()[1]
    assert command.returncode == 1


def test_a_failure_to_set_up_the_host_is_no_failed_test(daemon: CannedDaemon) -> None:
    prepare(daemon)
    daemon.answers["exit"] = Problem("exit-open", "nftables is missing", "install it")
    assert run(daemon, "exit", "use").exit_code == 1


@pytest.mark.parametrize(
    ("oslo", "rome", "named", "circle"),
    [
        ((OWN,), (), ("oslo",), "oslo, which uses this host"),
        ((ROME,), (OWN,), ("oslo",), "oslo, which uses rome, which uses this host"),
        ((), (OWN,), (), "rome, which uses this host"),
        ((), (OWN,), ("oslo",), ""),
        ((ROME,), (OSLO,), (), ""),
    ],
)
def test_an_exit_does_not_use_one_that_leads_back(
    daemon: CannedDaemon, oslo: tuple[str, ...], rome: tuple[str, ...], named: tuple[str, ...], circle: str
) -> None:
    prepare(daemon, oslo, rome, offers=True)
    done = run(daemon, "exit", "use", *named)
    assert (done.exit_code, len(changes(daemon))) == ((1, 0) if circle else (0, 1))
    assert circle in done.stderr


def test_a_user_does_not_become_an_exit_for_its_own_exit(daemon: CannedDaemon) -> None:
    withheld = [{"name": "rome", "node": ROME, "uses": [OWN]}]
    prepare(daemon, exits=[], withheld=withheld, uses_exits=[ROME])
    assert "would be a loop" in run(daemon, "exit", "offer").stderr
    prepare(daemon, uses_exits=[ROME])
    assert run(daemon, "exit", "offer").exit_code == 0
    assert changes(daemon) == [{"offer": True}]


def test_the_api_reports_the_test_and_pauses(daemon: CannedDaemon) -> None:
    prepare(daemon, uses=True)
    daemon.answers["exit-check"] = {"works": None, "notes": [SILENT["problem"]]}
    with api_service(daemon.path) as api:
        used = api.does("PUT", "/api/v2/exits/used", {"node": "rome", "local_names": True})
        assert (used["works"], used["notes"][0]["code"], used["local_names"]) == (None, "exit-no-answer", True)
        assert api.ask("DELETE", "/api/v2/exits/used?for=2d")[0] in (400, 422)
        api.does("DELETE", "/api/v2/exits/used?for=5m")
    assert changes(daemon)[1:] == [{"use": False, "for": 300}]


def test_use_says_why_an_exit_has_withdrawn(daemon: CannedDaemon) -> None:
    prepare(daemon, withheld=[{"name": "bern", "node": "b" * 52, "state": "alive", "reason": "nftables is missing"}])
    done = run(daemon, "exit", "use", "bern")
    assert (done.exit_code, "nftables is missing" in done.stderr, changes(daemon)) == (1, True, [])


@pytest.mark.parametrize("uses", [True, False])
def test_a_machine_without_a_mesh_is_not_told_to_set_up_an_exit_node(daemon: CannedDaemon, uses: bool) -> None:
    prepare(daemon, uses=uses, exits=[], withheld=[], meshes=[])
    said = run(daemon, "exit", "list").stderr
    assert "not in a mesh" in said
    assert "exit offer" not in said
    assert ("`smeg-cli exit off`" in said) is uses


@pytest.mark.parametrize(
    ("state", "blamed"),
    [({"uses": True}, "the kill switch blocks"), ({"uses": True, "or_direct": True}, "resolver fails")],
)
def test_why_blames_no_member_for_a_public_name_that_cannot_be_looked_up(
    daemon: CannedDaemon, state: dict[str, Any], blamed: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smeg.client.outside_names.addresses_of", lambda name: None)
    prepare(daemon, **state)
    daemon.answers["why"] = Problem("unknown-node", "no member is called that", "`smeg-cli members` lists them")
    said = run(daemon, "why", "www.example.org").stderr
    assert blamed in said
    assert "member" not in said


@pytest.mark.parametrize(
    ("setting", "mesh_of_exit", "is_blocked"),
    [
        ({"uses": True}, "home", True),
        ({"paused_until": 1_900_000_000}, "home", True),
        ({"uses": True}, "work", False),
        ({"uses": True, "uses_exits": [ROME]}, "work", True),
        ({"uses": True, "or_direct": True}, "home", False),
        ({}, "home", False),
    ],
)
def test_leaving_the_mesh_of_the_last_exit_node_warns_of_the_kill_switch(
    daemon: CannedDaemon, setting: dict, mesh_of_exit: str, is_blocked: bool
) -> None:
    home, work = {"id": "h" * 26, "name": "home"}, {"id": "w" * 26, "name": "work"}
    exits = {"exits": [{"node": OSLO, "mesh": mesh_of_exit}], "uses_exits": [OSLO], "meshes": [home, work]}
    daemon.answers |= {"leave-mesh": {"mesh": home}, "exits": exits | setting}
    done = run(daemon, "leave-mesh", "ho")
    assert [each.arguments for each in daemon.asked if each.name == "leave-mesh"] == [{"mesh": "ho"}]
    assert (done.exit_code, "kill switch" in done.stderr) == (0, is_blocked)
    assert ("`smeg-cli exit off`" in done.stderr) is is_blocked
