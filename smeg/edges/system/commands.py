"""Runs system tools such as `nft` or `ip` as subprocesses, with a timeout, and returns their output."""

import os
import shutil
import signal
import subprocess
from collections.abc import Sequence

from msgspec import Struct

TIMEOUT = 5.0
SBIN = ":/usr/local/sbin:/usr/sbin:/sbin"
"""The PATH of ordinary users often lacks these folders, which have the administration tools."""


class CommandResult(Struct, frozen=True):
    output: str
    """Empty if it failed."""
    error: str
    """Why it failed; empty if it worked."""
    is_missing: bool = False
    has_timed_out: bool = False

    @property
    def worked(self) -> bool:
        return not self.error


def find_program(program: str) -> str | None:
    return shutil.which(program, path=(os.environ.get("PATH") or os.defpath) + SBIN)


def c_locale_environment() -> dict[str, str]:
    """The environment for a tool whose output is parsed, and so must not be translated."""
    return {**os.environ, "LC_ALL": "C", "LANGUAGE": "C"}


def run(command: Sequence[str], stdin: str = "", timeout: float = TIMEOUT) -> CommandResult:
    """Run a command, and wait for it to exit. `timeout` is in seconds."""
    path = find_program(command[0])
    if path is None:
        return CommandResult("", f"{command[0]} is not installed", is_missing=True)
    argv = [path, *command[1:]]
    environment = c_locale_environment()
    try:
        process = subprocess.run(argv, input=stdin.encode(), capture_output=True, timeout=timeout, env=environment)
    except subprocess.TimeoutExpired:
        return CommandResult("", f"{command[0]} did not finish within {timeout:g} s", has_timed_out=True)
    except OSError as error:
        return CommandResult("", str(error))
    if process.returncode < 0:
        return CommandResult("", f"{command[0]} was ended by a signal: {signal.strsignal(-process.returncode)}")
    if process.returncode != 0:
        lines = process.stderr.decode(errors="replace").strip().splitlines()
        # Some tools print their usage first, others quote the faulty input last. So prefer a line with "error".
        errors = [line for line in lines if "error" in line.lower()] or lines
        return CommandResult("", errors[0] if errors else f"{command[0]} ended with status {process.returncode}")
    return CommandResult(process.stdout.decode(errors="replace"), "")
