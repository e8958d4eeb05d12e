"""`smeg-cli bridge` on a real daemon without tunnels: what it chooses, keeps and says."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.edges.disk.bridge_file import load_bridged, marker_path
from smeg.errors import LocalError
from tests.helpers.loopback import Daemon, daemon_factory
from tests.helpers.nodes import wait_for_value

pytestmark = pytest.mark.slow


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Daemon]:
    with daemon_factory() as make:
        daemon = make(tmp_path / "one")
        daemon.start()
        for name in ("home", "lab", "work"):
            daemon.ask("new-mesh", name=name)
        yield daemon


def bridged(node: Daemon) -> list[str]:
    return [mesh["name"] for mesh in node.ask("bridges")["meshes"] if mesh["bridged"]]


def printed(node: Daemon, *argv: str, input: str | None = None) -> str:
    result = CliRunner().invoke(main, ["--socket", str(node.socket), *argv], input=input)
    assert result.exit_code == 0, result.output
    return " ".join(result.output.split())


def refusal(node: Daemon, **arguments: object) -> str:
    before = bridged(node)
    with pytest.raises(LocalError) as caught:
        node.ask("bridge", **arguments)
    assert bridged(node) == before
    return caught.value.problem.code


def test_the_choice_outlasts_the_daemon_and_never_covers_a_mesh_that_was_not_named(node: Daemon) -> None:
    assert refusal(node, on=True, meshes=["home"]) == "bad-argument"
    assert refusal(node, on=True, meshes=["home", "../x"]) == "unknown-mesh"
    assert "bridges home, lab, work" in printed(node, "bridge", "on")
    node.ask("new-mesh", name="later")
    restart(node)
    assert "bridges home, lab, work, but not later" in printed(node, "bridge", "list")

    printed(node, "bridge", "off", "lab")
    assert bridged(node) == ["home", "work"]
    node.ask("leave-mesh", mesh="work")
    wait_for_value("the bridged meshes", lambda: bridged(node), [], 5)
    printed(node, "bridge", "on", "lab", "later")
    assert bridged(node) == ["lab", "later"]
    assert "bridges no meshes" in printed(node, "bridge", "off")
    assert load_bridged(node.state) == (frozenset(), None)


def restart(node: Daemon) -> None:
    node.stop()
    node.start()
    wait_for_value("the meshes", lambda: {each["state"] for each in node.meshes().values()}, {"active"}, 10)


def test_a_lone_marker_of_a_failed_command_and_a_damaged_file_link_nothing(node: Daemon) -> None:
    (node.state / marker_path(node.meshes()["lab"]["id"])).touch()
    restart(node)
    printed(node, "bridge", "on", "home", "work")
    assert bridged(node) == ["home", "work"]

    def problems() -> list[str]:
        return [each["code"] for each in node.ask("status")["problems"]]

    (node.state / "bridged.json").write_text("{")
    restart(node)
    assert (bridged(node), problems()) == ([], ["state-file-damaged"])
    printed(node, "bridge", "off")
    wait_for_value("the problems", problems, [], 10)


@pytest.mark.long
def test_a_mesh_is_joined_again_only_once_it_is_saved_as_isolated(node: Daemon, tmp_path: Path) -> None:
    with daemon_factory() as make:
        other = make(tmp_path / "two")
        other.start()
        other.ask("new-mesh", name="far")
        node.ask("join-mesh", token=other.ask("invite", mesh="far")["token"])
        printed(node, "bridge", "on")
        obstacle = node.state / ".bridged.json.000000000000.tmp"  # A write has to remove it first.
        obstacle.mkdir()
        node.ask("leave-mesh", mesh="far")
        token = other.ask("invite", mesh="far")["token"]
        with pytest.raises(LocalError, match="no longer bridges far"):
            node.ask("join-mesh", token=token)

        obstacle.rmdir()
        node.ask("backup-written")  # Any message makes the Node actor try again.
        wait_for_value("the saved meshes", lambda: len(load_bridged(node.state)[0]), 3, 10)
        node.ask("join-mesh", token=token)
        assert bridged(node) == ["home", "lab", "work"]


def test_the_key_wins_only_where_it_is_written(node: Daemon) -> None:
    printed(node, "bridge", "on")
    node.configure(meshes={"lab": {"advertiseRoutes": False}})
    node.ask("reload")
    assert "bridges home, work, but not lab (by advertiseRoutes)" in printed(node, "bridge", "on")
    assert refusal(node, on=True, meshes=["lab"]) == "set-in-configuration"

    node.configure(meshes={"lab": {"advertiseRoutes": True}})
    node.ask("reload")
    assert refusal(node, on=False) == "set-in-configuration"
    printed(node, "bridge", "off", "home")
    assert bridged(node) == ["lab", "work"]


def test_it_says_what_stands_in_the_way(node: Daemon) -> None:
    printed(node, "rules", "apply", "home", "-", input="allow: [{from: [all, mesh:lab], to: all}]")
    said = printed(node, "bridge", "on")
    assert "home work everything" in said
    assert "lab home what the rules of home allow" in said
    assert "work home nothing: no rule" in said
    assert '{from: "mesh:work", to: MACHINE} with `smeg-cli rules edit home`' in said
    assert "leaves out meshes beyond further bridges" in said

    node.configure(meshes={"lab": {"exportRoutes": ["!fd00::/8"]}})
    node.ask("reload")
    assert "lab work nothing: exportRoutes" in printed(node, "bridge", "list")
