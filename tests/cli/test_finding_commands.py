"""A newcomer finds the right command: by the short help, by a word from another program, or by the manual."""

from __future__ import annotations

import os
import pty

import click
import pytest
from click.testing import CliRunner

from smeg.cli.main import EVERYDAY, main
from smeg.cli.other_words import TRIED
from tests.cli.calls import mistake
from tests.cli.commands import ALL_COMMANDS, process, read_terminal, run
from tests.helpers.canned_daemon import CannedDaemon


def test_the_help_fits_a_small_terminal_and_leads_to_the_whole_help() -> None:
    lines = CliRunner().invoke(main, ["--help"], terminal_width=78).stdout.splitlines()
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 80
    assert "--help-all" in lines[-1]


def test_the_help_and_the_suggestions_name_only_commands_that_exist() -> None:
    assert [each for each in (*EVERYDAY, *TRIED) if mistake("smeg-cli", each.split())] == []


def test_no_tried_word_hides_a_command() -> None:
    for first, *rest in (typed.split() for tried in TRIED.values() for typed in tried.split(", ")):
        command = ALL_COMMANDS.get(first)
        if isinstance(command, click.Group) or not rest or rest[0].startswith("--"):
            assert mistake("smeg-cli", [first, *rest])
        elif command is not None:
            assert "mesh" not in [each.name for each in command.params], "a mesh may have any name"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("logout", "'down' or 'leave-mesh'"),
        ("tag web prod", "'grant NODE --tag TAG'"),
        ("peers", "'members'"),
        ("share list", "'shares'"),
        ("rules list", "'rules show'"),
        ("service stop", "'down'"),
        ("rm web", "'evict'"),
        ("up --name pc --exit-node=paris", "'exit use NODE'"),
    ],
)
def test_a_tried_word_gets_a_suggestion_and_does_nothing(daemon: CannedDaemon, typed: str, meant: str) -> None:
    result = run(daemon, *typed.split())
    assert (result.exit_code, f"Did you mean {meant}?" in result.stderr, daemon.asked) == (2, True, [])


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
