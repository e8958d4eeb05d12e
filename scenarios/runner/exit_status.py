"""Defines the exit statuses of `smeg-scenario`, and maps errors to them."""

import sys
from collections.abc import Callable, Iterable
from typing import NoReturn

import click

from smeg.errors import LocalError

PASSED = 0
FAILED = 1
INVALID = 2
UNSUPPORTED = 3
"""The testbed or this machine cannot do what a script needs."""
INTERRUPTED = 130
"""As in shells: 128 plus the number of SIGINT."""
UNSUPPORTED_CODE = "beyond-this-world"
NO_REAL_WORLD_CODES = ("no-namespaces", "tool-missing", "no-backend")
"""Error codes that mean that this machine cannot run the real testbed at all."""
_WORST_FIRST = (FAILED, INVALID, UNSUPPORTED, PASSED)


def worst(statuses: Iterable[int]) -> int:
    """The combined status of several runs. A failure outranks a script that could not be run."""
    return min(statuses, key=_WORST_FIRST.index, default=PASSED)


def report_error(error: LocalError) -> int:
    """Print an error and its hint. Returns the exit status for it."""
    problem = error.problem
    print_stderr(f"error: {problem.message}")
    if problem.hint:
        print_stderr(f"hint: {problem.hint}")
    return UNSUPPORTED if problem.code in (UNSUPPORTED_CODE, *NO_REAL_WORLD_CODES) else INVALID


def print_stderr(text: str) -> None:
    click.echo(text, err=True)


def run_and_exit(command: Callable[[], int]) -> NoReturn:
    """Run a command, and exit with its status. Handles `LocalError` and Ctrl-C."""
    try:
        status = command()
    except LocalError as error:
        status = report_error(error)
    except KeyboardInterrupt:
        print_stderr("interrupted")
        status = INTERRUPTED
    sys.exit(status)
