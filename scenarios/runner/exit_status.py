"""How the commands of `smeg-scenario` end: with an exit status for scripts, and with messages for people."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from typing import NoReturn

import click

from smeg.errors import LocalError

PASSED = 0
FAILED = 1
INVALID = 2
UNSUPPORTED = 3
"""This world or this machine cannot do what a script needs."""
INTERRUPTED = 130
"""As in shells: 128 plus the number of SIGINT."""
UNSUPPORTED_CODE = "beyond-this-world"
NO_REAL_WORLD_CODES = ("no-namespaces", "tool-missing", "no-backend")
"""The codes of errors that mean that this machine cannot have a real world at all."""
_WORST_FIRST = (FAILED, INVALID, UNSUPPORTED, PASSED)


def worst(statuses: Iterable[int]) -> int:
    """The status of several runs together. A failed run counts more than one that could not be played."""
    return min(statuses, key=_WORST_FIRST.index, default=PASSED)


def report_error(error: LocalError) -> int:
    """Say what is wrong and what to do about it. Returns the exit status."""
    problem = error.problem
    print_stderr(f"error: {problem.message}")
    if problem.hint:
        print_stderr(f"hint: {problem.hint}")
    return UNSUPPORTED if problem.code in (UNSUPPORTED_CODE, *NO_REAL_WORLD_CODES) else INVALID


def print_stderr(words: str) -> None:
    """Write a message to standard error, because standard output is for results."""
    click.echo(words, err=True)


def run_and_exit(command: Callable[[], int]) -> NoReturn:
    """Run a command and exit with its status. The command may be refused or interrupted."""
    try:
        status = command()
    except LocalError as error:
        status = report_error(error)
    except KeyboardInterrupt:
        print_stderr("interrupted")
        status = INTERRUPTED
    sys.exit(status)
