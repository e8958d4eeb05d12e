"""A newcomer finds the right command: by the short help, by a word from another program, or by the manual."""

import os
import pty
import re
from contextlib import suppress

import click
import pytest
from click.testing import CliRunner

from smeg.cli.main import ADMIN_COMMANDS, COMMON_COMMANDS, main
from smeg.cli.sections import subcommands
from smeg.cli.suggestions import EXPLANATIONS, SUGGESTIONS, advice_for
from tests.cli.calls import mistake
from tests.cli.commands import ALL_COMMANDS, process, read_terminal, run
from tests.helpers.canned_daemon import CannedDaemon


def test_the_help_fits_a_small_terminal_and_leads_to_the_whole_help() -> None:
    lines = CliRunner().invoke(main, ["--help"], terminal_width=78).stdout.splitlines()
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 80
    assert "--help-all" in lines[-1]


def test_the_help_and_the_suggestions_name_only_commands_that_exist() -> None:
    assert [
        each for each in (*COMMON_COMMANDS, *ADMIN_COMMANDS, *SUGGESTIONS) if mistake("smeg-cli", each.split())
    ] == []


PLACEHOLDERS = {"NETWORK": "192.168.1.0/24", "CODE": "7-amber-fox@192.0.2.1"}
ALL_TRIED = [
    f"up {typed}" if typed.startswith("--") else typed
    for tried in (*SUGGESTIONS.values(), *EXPLANATIONS.values())
    for typed in tried.split(", ")
]


def parse_error(line: str) -> str | None:
    """Parse a command line completely, without running the command."""
    command, words = main, [PLACEHOLDERS.get(word, word.lower()) for word in line.split()]
    try:
        while isinstance(command, click.Group) and words and not words[0].startswith("-"):
            command = subcommands(command)[words.pop(0)]
        with suppress(click.exceptions.Exit):
            command.make_context(line, words)
    except (KeyError, click.UsageError) as error:
        return repr(error)
    if command.name == "manual" and (result := CliRunner().invoke(main, line.split())).exit_code:
        return result.output or "the manual failed"
    return None


@pytest.mark.slow
def test_every_suggested_command_is_shown_and_parses(daemon: CannedDaemon) -> None:
    errors = {typed: run(daemon, *typed.split()).stderr.splitlines()[0] for typed in ALL_TRIED}
    without_advice = {
        typed: error for typed, error in errors.items() if advice_for(typed.split()) not in error.replace("sudo ", "")
    }
    assert without_advice == {}
    suggested = {line for error in errors.values() for line in re.findall(r"smeg-cli ([^`]+)`", error)}
    assert suggested >= set(SUGGESTIONS)
    assert [line for line in suggested if advice_for(line.split()) is not None] == []
    assert {line: error for line in suggested if (error := parse_error(line))} == {}


def test_no_tried_word_hides_a_command() -> None:
    def hides_a_command(first: str, *rest: str) -> bool:
        command = ALL_COMMANDS.get(first)
        if isinstance(command, click.Group) or not rest or rest[0].startswith("--"):
            return not mistake("smeg-cli", [first, *rest])
        # A mesh may have any name.
        return command is not None and "mesh" in [each.name for each in command.params]

    assert [typed for typed in ALL_TRIED if hides_a_command(*typed.split())] == []


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("logout", "down` or `smeg-cli leave-mesh"),
        ("tag web prod", "grant NODE --tag TAG"),
        ("peers", "members"),
        ("share list", "shares"),
        ("rules list", "rules show"),
        ("service stop", "down"),
        ("rm web", "evict NODE"),
        ("nodes delete -i 3", "evict NODE"),
        ("set --advertise-routes=10.0.0.0/24", "share NETWORK"),
        ("up --name pc --exit-node=paris", "exit use NODE"),
    ],
)
def test_a_tried_word_gets_a_suggestion_and_does_nothing(daemon: CannedDaemon, typed: str, meant: str) -> None:
    result = run(daemon, *typed.split())
    assert f"Did you mean `smeg-cli {meant}`?" in result.stderr.replace("sudo ", "")
    assert (result.exit_code, daemon.asked) == (2, [])


@pytest.mark.parametrize(
    ("found", "hint"),
    [
        ({"member": {"name": "lyon", "self": False}}, "smeg-cli rename nice` on lyon"),
        ({"member": {"name": "lyon", "self": True}}, "smeg-cli rename nice` here"),
        ({"device": {"name": "lyon"}}, "smeg-cli device add nice`"),
        ({"given_name": {"name": "lyon"}}, "smeg-cli name remove lyon`"),
    ],
)
def test_rename_with_two_names_says_what_to_run_where(daemon: CannedDaemon, found: dict, hint: str) -> None:
    daemon.answers["show"] = {"member": None, "device": None, "given_name": None, **found}
    result = run(daemon, "rename", "lyon", "nice")
    assert (result.exit_code, hint in result.stderr) == (2, True)
    assert {each.name for each in daemon.asked} <= {"show", "list-meshes"}


@pytest.mark.slow
def test_on_a_terminal_the_manual_is_plain_text(daemon: CannedDaemon) -> None:
    terminal, other_end = pty.openpty()
    with process(daemon.path, "manual", stdout=other_end):
        os.close(other_end)
        text = read_terminal(terminal)
    os.close(terminal)
    assert "smeg-cli exit use [OPTIONS] [NODE]" in text
    assert "--or-direct" in text
    assert ".SH" not in text
