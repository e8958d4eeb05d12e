"""Shell completion and the manual page are generated from the commands, and the shells and `man` accept them."""

import shutil
import subprocess
from pathlib import Path

import click
import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from smeg.cli.completion import SHELLS
from smeg.cli.main import main
from smeg.cli.manual import manual_page
from smeg.cli.sections import subcommands
from tests.cli.commands import ALL_COMMANDS
from tests.helpers.canned_daemon import CannedDaemon


@pytest.fixture
def daemon(daemon: CannedDaemon) -> CannedDaemon:
    daemon.answers["list-meshes"] = {"meshes": [{"name": "paris"}, {"name": "lyon"}, {"name": "ev il;rm"}]}
    daemon.answers["machine-names"] = {"members": ["one", "other", "two"], "devices": []}
    return daemon


def completed(words: str, at: int, socket: Path) -> list[str]:
    """The completions that bash offers for the word at this position."""
    line = words.replace("SOCKET", str(socket))
    environment = {"_SMEG_CLI_COMPLETE": "bash_complete", "COMP_CWORD": str(at), "COMP_WORDS": line}
    done = CliRunner().invoke(main, env=environment, prog_name="smeg-cli")
    assert (done.exit_code, done.stderr) == (0, "")
    return [line.partition(",")[2] for line in done.stdout.splitlines() if line]


def test_commands_and_options_are_completed_without_a_daemon(tmp_path: Path) -> None:
    assert set(completed("smeg-cli le", 1, tmp_path)) == {"leave-mesh"}
    assert completed("smeg-cli --js", 1, tmp_path) == ["--json"]
    assert "--state" in completed("smeg-cli members --s", 2, tmp_path)
    assert set(completed("smeg-cli config ch", 2, tmp_path)) == {"check"}
    assert completed("smeg-cli --socket SOCKET members p", 4, tmp_path / "none") == []


def test_meshes_and_members_are_completed_by_asking_the_daemon(daemon: CannedDaemon) -> None:
    assert completed("smeg-cli --socket SOCKET members p", 4, daemon.path) == ["paris"]
    assert completed("smeg-cli --socket SOCKET members ", 4, daemon.path) == ["paris", "lyon"]
    assert completed("smeg-cli --socket SOCKET evict paris o", 5, daemon.path) == ["one", "other"]
    assert completed("smeg-cli --socket SOCKET ping t", 4, daemon.path) == ["two"]


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("evict ", ["one", "other", "phone"]),
        ("evict par", ["paris"]),
        ("evict paris p", ["phone"]),
        ("evict one ", []),
        ("forget ot", ["other"]),
        ("grant ", ["one", "other"]),
        ("name add wiki ot", ["other"]),
        ("device renew ", ["phone"]),
        ("cancel-token ", ["mfrggzdfmztw"]),
        ("members ", ["paris"]),
        ("rules apply pa", ["pa"]),
        ("up ho", ["ho"]),
        ("manual trou", ["troubleshooting"]),
    ],
)
def test_the_only_mesh_can_be_left_out(daemon: CannedDaemon, typed: str, expected: list[str]) -> None:
    """For a file, the shell gets the typed text back, and completes it itself."""
    daemon.answers["list-meshes"] = {"meshes": [{"name": "paris"}]}
    daemon.answers["machine-names"] = {"members": ["one", "other"], "devices": ["phone"]}
    daemon.answers["list-tokens"] = {"tokens": [{"id": "mfrggzdfmztw", "state": "valid"}]}
    assert completed(f"smeg-cli --socket SOCKET {typed}", 2 + len(typed.split(" ")), daemon.path) == expected


def test_with_several_meshes_the_mesh_comes_first(daemon: CannedDaemon) -> None:
    assert completed("smeg-cli --socket SOCKET evict ", 4, daemon.path) == ["paris", "lyon"]


@pytest.mark.parametrize("shell", SHELLS)
def test_the_script_is_one_that_the_shell_takes(shell: str, tmp_path: Path) -> None:
    script = CliRunner().invoke(main, ["completion", shell]).stdout
    assert "_SMEG_CLI_COMPLETE" in script
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    file = tmp_path / "script"
    file.write_text(script)
    done = subprocess.run([shell, "-n", str(file)], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")


def test_the_manual_has_every_command_and_every_option() -> None:
    page = manual_page(main, "smeg-cli")
    expected = []
    for name, command in ALL_COMMANDS.items():
        for inner in subcommands(command) if isinstance(command, click.Group) else [""]:
            expected.append(f".SS {name} {inner}".strip())
        expected += [option.opts[0] for option in command.params if isinstance(option, click.Option)]
    assert [text for text in expected if text.replace("-", "\\-") not in page] == []
    assert CliRunner().invoke(main, ["manual"]).stdout == page


def test_the_manual_has_the_help_of_a_group() -> None:
    assert ".SS web [\\fIOPTIONS\\fR]\nPrint a link" in manual_page(main, "smeg-cli")


@settings(deadline=None)
@given(st.text(st.characters(min_codepoint=32, max_codepoint=126), min_size=1, max_size=40))
def test_no_help_is_taken_for_a_command_of_roff(words: str) -> None:
    group = click.Group(commands={"x": click.Command("x", help=words)}, help=words)
    for line in manual_page(group, "p").splitlines():
        if line.startswith("."):
            assert line.split(" ")[0] in (".TH", ".SH", ".SS", ".PP", ".TP", ".B")
        assert not line.startswith("'")


def test_man_finds_nothing_wrong_with_the_page() -> None:
    if shutil.which("mandoc") is None:
        pytest.skip("mandoc is not installed")
    page = manual_page(main, "smeg-cli")
    done = subprocess.run(["mandoc", "-T", "lint", "-W", "warning"], input=page, capture_output=True, text=True)
    # The page has no date, because it is generated when it is read.
    assert [line for line in done.stdout.splitlines() if "missing date" not in line] == []
