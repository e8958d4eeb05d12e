"""How the commands of `smeg-scenario` end: with an exit status for scripts, and with messages for people."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from typing import NoReturn

import click

from smeg.errors import LocalError

HELD = 0
FAILED = 1
IMPOSSIBLE = 2
BEYOND = 3
"""This world or this machine cannot do what a script needs."""
INTERRUPTED = 130
"""As in shells: 128 plus the number of SIGINT."""
UNABLE = "beyond-this-world"
NO_WORLD = ("no-namespaces", "tool-missing", "no-backend")
"""The codes of errors that mean that this machine cannot have a real world at all."""
_WORST_FIRST = (FAILED, IMPOSSIBLE, BEYOND, HELD)


def worst(statuses: Iterable[int]) -> int:
    """The status of several runs together. A failed run counts more than one that could not be played."""
    return min(statuses, key=_WORST_FIRST.index, default=HELD)


def refuse(error: LocalError) -> int:
    """Say what is wrong and what to do about it. Returns the exit status."""
    problem = error.problem
    say(f"error: {problem.message}")
    if problem.hint:
        say(f"hint: {problem.hint}")
    return BEYOND if problem.code in (UNABLE, *NO_WORLD) else IMPOSSIBLE


def say(words: str) -> None:
    """Write a message to standard error, because standard output is for results."""
    click.echo(words, err=True)


def end(command: Callable[[], int]) -> NoReturn:
    """Run a command and exit with its status. The command may be refused or interrupted."""
    try:
        status = command()
    except LocalError as error:
        status = refuse(error)
    except KeyboardInterrupt:
        say("interrupted")
        status = INTERRUPTED
    sys.exit(status)
