"""On a node in several meshes, printed commands name their mesh."""

from collections.abc import Mapping
from typing import Any

import pytest

from smeg.errors import Problem
from tests.cli.commands import STATUS, run
from tests.cli.printed_commands import broken_commands
from tests.helpers.canned_daemon import CannedDaemon

MESHES = [{"name": "home", "id": "a" * 52}, {"name": "work", "id": "b" * 52}]


def printed(daemon: CannedDaemon, command: str, mesh: str = "work") -> str:
    daemon.answers["members"] = Problem("failed", "it failed", f"run `smeg-cli {command}`")
    return run(daemon, "members", mesh).stderr.split("smeg-cli ")[1].removesuffix("`\n")


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("members --wide", "members work --wide"),
        ("device remove phone", "device remove work phone"),
        ("name add wiki --served-by nas", "name add work wiki --served-by nas"),
        ("evict", "evict work NODE"),
        ("rules apply --replace", "rules apply work FILE --replace"),
        ("upgrade --all", "upgrade --mesh work --all"),
    ],
)
def test_a_hint_gets_the_mesh_of_the_command_if_there_are_several(
    daemon: CannedDaemon, written: str, expected: str
) -> None:
    daemon.answers["list-meshes"] = {"meshes": MESHES}
    assert printed(daemon, written) == expected
    daemon.answers["list-meshes"] = {"meshes": MESHES[1:]}
    assert printed(daemon, written) == written


@pytest.mark.parametrize(
    "written", ["evict home nas", "grant home --owner ada --reach nas", "invite former", "status", "invite --help"]
)
def test_a_command_that_has_a_mesh_or_needs_none_stays(daemon: CannedDaemon, written: str) -> None:
    daemon.answers["list-meshes"] = {"meshes": MESHES}
    assert printed(daemon, written) == written


def test_a_word_that_is_no_mesh_is_not_repeated(daemon: CannedDaemon) -> None:
    daemon.answers["list-meshes"] = {"meshes": MESHES}
    assert printed(daemon, "invite", mesh="s3cret") == "invite MESH"


def test_status_names_the_mesh_that_has_the_problem(daemon: CannedDaemon) -> None:
    of_work = {"code": "a", "message": "on trial", "hint": "run `smeg-cli rules confirm`"}
    of_all = {"code": "b", "message": "lost", "hint": "run `smeg-cli notify off`"}

    def status(asked: Mapping[str, Any]) -> dict[str, Any]:
        problems = [of_all] if asked.get("mesh") == "home" else [of_all, of_work]
        return {**STATUS, "meshes": MESHES, "problems": problems}

    daemon.answers |= {"list-meshes": {"meshes": MESHES}, "status": status}
    shown = run(daemon, "status").stdout
    assert "smeg-cli rules confirm work`" in shown
    assert "smeg-cli notify off MESH`" in shown


@pytest.mark.parametrize("command", ["grant --lasts", "why --ping", "members --all-of-them", "memebrs"])
def test_the_check_of_printed_commands_finds_a_broken_one(command: str) -> None:
    assert broken_commands(f"run `smeg-cli {command}`")
