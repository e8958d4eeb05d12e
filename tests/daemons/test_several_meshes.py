"""On a machine in several meshes, a command finds the mesh from the machine that it names, and its hints name it."""

import re
from collections.abc import Iterator

import pytest
from click.testing import CliRunner, Result

from smeg.cli.main import main
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def admin(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    """The admin of `home` and `work`. Only `home` has the member `nas`."""
    folder = tmp_path_factory.mktemp("d")
    with daemon_factory() as make:
        admin, nas = make(folder / "laptop"), make(folder / "nas")
        admin.launch()
        nas.start()
        wait_for("both answer", admin.answers, 20)
        form_mesh("home", admin, nas)
        form_mesh("work", admin)
        wait_for("the admin knows nas", lambda: len(admin.members("home")) == 2, 20)
        yield admin


def typed(daemon: Daemon, line: str) -> Result:
    return CliRunner().invoke(main, ["--socket", str(daemon.socket), *line.split()])


@pytest.mark.parametrize("line", ["grant nas --tag server", "revoke nas --tag server", "name add files nas"])
def test_the_mesh_follows_from_the_machine_and_is_printed(admin: Daemon, line: str) -> None:
    done = typed(admin, line)
    assert done.exit_code == 0
    assert "mesh: home, the only one that has nas" in done.stderr


def test_connections_finds_the_mesh_of_the_member_that_it_asks(admin: Daemon) -> None:
    assert "mesh: home, the only one that has nas" in typed(admin, "connections --on nas").stderr


@pytest.mark.parametrize(
    "line",
    [
        "grant laptop --tag server",
        "grant nobody --tag server",
        "evict nas --yes",
        "admin add nas",
        "device add nas",
        "device remove nas",
    ],
)
def test_mesh_is_needed_if_the_machine_does_not_tell_or_too_much_is_at_stake(admin: Daemon, line: str) -> None:
    done = typed(admin, line)
    assert done.exit_code == 2
    assert "choose one of home, work" in done.stderr


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("grant nas laptop --tag server", "`grant` takes one machine, so 'nas' was read as MESH"),
        ("grant home nas laptop --tag server", "`grant` takes one machine after MESH"),
        ("grant nas --owner ada --reach nas", "`grant` takes no machine with these options"),
        ("forget nas --dead-for 7d", "`forget` takes no machine with these options"),
        ("set-service http https --port 80", "`set-service` takes one NAME"),
        ("connections nas", "--on nas`"),
        ("name add wiki nas laptop", "`name add` takes one NAME and one machine"),
    ],
)
def test_a_word_too_many_is_not_just_called_an_unknown_mesh(admin: Daemon, line: str, said: str) -> None:
    assert said in typed(admin, line).stderr


@pytest.mark.parametrize(
    "line", ["grant work nobody --tag server", "name remove work wiki", "admin remove work laptop2"]
)
def test_the_command_in_a_hint_runs_in_the_same_mesh(admin: Daemon, line: str) -> None:
    (hinted,) = re.findall(r"smeg-cli ([^`]+)`", typed(admin, line).stderr)
    assert hinted.endswith(" work")
    assert typed(admin, hinted).exit_code == 0
