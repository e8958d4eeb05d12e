"""Runs the subprocesses of a build. The working directory must be the top of the repository."""

import os
import shlex
import subprocess
from pathlib import Path

from click import ClickException

PACKAGING = Path("smeg/edges/packaging")
LOCKS = PACKAGING / "locks"
GO_MODULE = Path("smeg/edges/netstack/go")
"""The source of smeg-netstack. Its go.mod and go.sum also pin wireguard-go."""


def run(*command: str | Path, cwd: Path | None = None, **environment: str) -> str:
    """Run a command and return its stdout. Its stderr goes to the terminal. Raises `ClickException` if it fails."""
    try:
        done = subprocess.run(command, cwd=cwd, env=os.environ | environment, stdout=subprocess.PIPE, text=True)
    except OSError as error:
        raise ClickException(f"cannot run {command[0]}: {error.strerror}") from error
    if done.returncode:
        raise ClickException(f"`{shlex.join(map(str, command))}` ended with status {done.returncode}\n{done.stdout}")
    return done.stdout


def run_sources_script(*arguments: str | Path) -> str:
    """Run `sources.sh`, which copies, packs, hashes or dates the source files."""
    return run("sh", PACKAGING / "sources.sh", *arguments).strip()
