"""`smeg-cli rotate-key` waits until an admin has signed the change."""

import json

import pytest

from smeg.cli.membership import rotate_key
from tests.cli.commands import run
from tests.helpers.canned_daemon import CannedDaemon

PARIS = {"id": "p" * 32, "name": "paris", "address": "fd00::3", "port": 51820}


@pytest.mark.parametrize(
    ("role", "port", "notes"),
    [("peer", 51820, ["UDP port 51920"]), ("peer", 51821, ["51821 now: open that port"]), ("client", 51821, [])],
)
def test_a_peer_is_told_which_port_is_new(daemon: CannedDaemon, role: str, port: int, notes: list[str]) -> None:
    ports = iter([51820])
    mesh = {**PARIS, "interface": "smeg-paris", "role": role}
    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::3", "former": "fd00::2", "overlap": 60}
    daemon.answers["list-meshes"] = lambda _: {"meshes": [{**mesh, "port": next(ports, port)}]}
    daemon.answers["members"] = {"members": []}
    said = run(daemon, "rotate-key", "paris", "--overlap", "0s").stderr
    assert [each.arguments["overlap"] for each in daemon.asked if each.name == "rotate-key"] == [0]
    assert said.count("UDP port") == len(notes)
    assert all(note in said for note in notes)
    assert "make a new one with `smeg-cli backup FILE`" in said


@pytest.mark.parametrize(("before", "silent"), [("pruned", []), ("daemon-down", []), ("alive", ["lyon"])])
def test_a_member_that_is_offline_is_not_waited_for(
    daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch, before: str, silent: list[str]
) -> None:
    """The restarted mesh shows the member as `unknown` at first."""
    monkeypatch.setattr(rotate_key, "ping_all", lambda *_: [])
    afterwards = iter(["unknown"])

    def members(_: object) -> dict[str, object]:
        is_rotated = any(each.name == "rotate-key" for each in daemon.asked)
        return {"members": [{"name": "lyon", "state": next(afterwards, "pruned") if is_rotated else before}]}

    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::3", "former": "fd00::2"}
    daemon.answers["list-meshes"] = {"meshes": [PARIS]}
    daemon.answers["members"] = members
    done = run(daemon, "--json", "rotate-key", "paris", "--timeout", "2s")
    assert json.loads(done.stdout)["silent"] == silent
    assert [each.name for each in daemon.asked].count("members") == (3 if silent else 1)


@pytest.mark.slow
def test_an_old_key_has_ended_once_an_admin_has_signed_that(daemon: CannedDaemon) -> None:
    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::3", "former": "fd00::2", "signer": "boss"}
    own = {"self": True, "address": "fd00::3"}
    daemon.answers["members"] = {"members": [own, {"self": False, "former_address": "fd00::9"}]}
    done = run(daemon, "rotate-key", "paris", "--end-old")
    assert done.exit_code == 0
    assert "fd00::2 no longer works in paris" in done.stderr
    daemon.answers["members"] = {"members": [{**own, "former_address": "fd00::2"}]}
    daemon.answers["status"] = {}
    late = run(daemon, "--timeout", "1s", "rotate-key", "paris", "--end-old")
    assert late.exit_code == 1
    assert "boss has not signed" in late.stderr


@pytest.mark.parametrize("typed", ["paris", "par", "Paris", "ppp"])
def test_the_new_address_is_noticed_however_the_mesh_was_named(daemon: CannedDaemon, typed: str) -> None:
    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::3", "former": "fd00::2"}
    daemon.answers["list-meshes"] = {"meshes": [PARIS]}
    daemon.answers["members"] = {"members": []}
    done = run(daemon, "rotate-key", typed, "--timeout", "1s")
    assert done.exit_code == 0, done.stderr


def test_members_with_the_same_name_are_all_pinged(daemon: CannedDaemon, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("smeg.client.overlay.ping_once", lambda address, *_: 0.01 if address == "fd00::8" else None)
    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::3", "former": "fd00::2"}
    daemon.answers["list-meshes"] = {"meshes": [PARIS]}
    daemon.answers["members"] = {"members": [{"name": "pi", "address": f"fd00::{n}", "state": "alive"} for n in (7, 8)]}
    result = json.loads(run(daemon, "--json", "rotate-key", "paris", "--timeout", "500ms").stdout)
    assert (result["reached"], result["silent"]) == (["pi"], ["pi"])


@pytest.mark.parametrize("options", [(), ("--end-old",)])
def test_no_admin_is_blamed_for_a_full_disk(daemon: CannedDaemon, options: tuple[str, ...]) -> None:
    daemon.answers["rotate-key"] = {"mesh": "paris", "address": "fd00::4", "former": "fd00::2", "signer": "boss"}
    daemon.answers["list-meshes"] = {"meshes": [PARIS]}
    daemon.answers["members"] = {"members": [{"self": True, "former_address": "fd00::2"}]}
    daemon.answers["status"] = {"problems": [{"code": "store-failed", "message": "No space left", "hint": "free some"}]}
    said = run(daemon, "--timeout", "200ms", "rotate-key", "paris", *options).stderr
    assert ("No space left" in said, "boss" in said) == (True, False)
