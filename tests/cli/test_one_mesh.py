"""MESH can be left out if the node is in only one mesh."""

import click
import pytest
from click.testing import Result

from tests.cli.commands import ALL_COMMANDS, run
from tests.helpers.canned_daemon import CannedDaemon

MORE = {
    "cancel-token": ["k3n5dzyt"],
    "evict": ["lyon"],
    "evict-owner": ["ada"],
    "extend-owner": ["ada", "--lasts", "1d"],
    "forget": ["--dead-for", "7d"],
    "grant": ["lyon", "--exit"],
    "ipv4": ["on"],
    "recover": ["lyon", "--keep-changes"],
    "put-alias": ["web"],
    "put-description": ["a machine"],
    "set-service": ["http", "--port", "80"],
    "delete-service": ["http"],
    "delete-static": ["phone"],
    "query-mesh": ["[].name"],
    "revoke": ["lyon", "--exit"],
    "targets": ["--port", "9478"],
}
"""The arguments that some commands need besides MESH."""
COMMANDS = [
    name
    for name, command in ALL_COMMANDS.items()
    if any(isinstance(each, click.Argument) and each.name == "mesh" for each in command.params)
    and name not in ("routes", "status", "watch")
]
"""The commands that are about one mesh. Without MESH, `routes`, `status` and `watch` are about all meshes."""


def asked(daemon: CannedDaemon, command: str, *arguments: str) -> tuple[Result, list[object]]:
    """The result of a command, and the meshes that it asked the daemon about."""
    daemon.asked.clear()
    result = run(daemon, command, *arguments)
    return result, [each.arguments["mesh"] for each in daemon.asked if "mesh" in each.arguments]


@pytest.mark.parametrize("command", COMMANDS)
def test_the_only_mesh_need_not_be_named(daemon: CannedDaemon, command: str) -> None:
    rest = MORE.get(command, [])
    daemon.answers["list-meshes"] = {"meshes": [{"name": "paris"}]}
    _, named = asked(daemon, command, "paris", *rest)
    as_named = [(each.name, each.arguments) for each in daemon.asked]
    _, unnamed = asked(daemon, command, *rest)
    assert set(named) == set(unnamed) == {"paris"}
    assert [(each.name, each.arguments) for each in daemon.asked] == [("list-meshes", {}), *as_named]


@pytest.mark.parametrize("command", COMMANDS)
def test_of_several_meshes_one_has_to_be_named(daemon: CannedDaemon, command: str) -> None:
    daemon.answers["list-meshes"] = {"meshes": [{"name": "paris"}, {"name": "lyon"}]}
    daemon.answers["identify"] = {"by_prefix": None}
    result, meshes = asked(daemon, command, *MORE.get(command, []))
    assert (result.exit_code, {each.name for each in daemon.asked} - {"identify"}) == (2, {"list-meshes"})
    assert "lyon, paris" in result.stderr
    daemon.answers |= {"list-meshes": {"meshes": []}, "status": {"problems": []}}
    result, meshes = asked(daemon, command, *MORE.get(command, []))
    assert (result.exit_code, meshes) == (1, [])
    assert "not in a mesh" in result.stderr


@pytest.mark.parametrize("command", [name for name, more in MORE.items() if not more[0].startswith("--")])
def test_a_missing_argument_is_named_before_the_daemon_is_asked(daemon: CannedDaemon, command: str) -> None:
    result, _ = asked(daemon, command)
    assert (result.exit_code, daemon.asked) == (2, [])
    assert "Missing argument" in result.stderr
    assert "MESH" not in result.stderr
