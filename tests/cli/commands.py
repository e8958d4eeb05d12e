"""Ways to run `smeg-cli` against a daemon with prepared answers, and such answers."""

import os
import pty
import select
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from smeg.cli.main import main
from smeg.cli.sections import subcommands
from tests.cli.printed_commands import broken_commands
from tests.helpers.canned_daemon import CannedDaemon

ROOT = Path(__file__).parents[2]
ALL_COMMANDS = subcommands(main)
LONG = 60.0
"""In seconds. A test that passes never waits so long."""
STEP = {"mesh": "paris", "from": "here", "to": "bridge", "rule": "the only path"}
WHY = {"destination": "fd00::7", "name": "", "reached": True, "steps": [STEP], "problem": ""}
ROUTE = {
    "mesh": "paris",
    "prefix": "fd01::/64",
    "via": "bridge",
    "node": "b" * 52,
    "path": ["paris", "lyon"],
    "bridges": ["bridge"],
    "state": "chosen",
    "parts": ["fd01::/65", "fd01:0:0:0:8000::/65"],
    "rule": "the only path",
}
TOKEN = "smeg1." + "Abc_-9" * 40
MADE = {"mesh": {"name": "paris", "id": "abcdefghijklmnop"}, "address": "fd00::1", "interface": "smeg0"}
STATUS: dict[str, Any] = {
    "version": "1.0",
    "node": "n" * 52,
    "name": "host",
    "healthy": True,
    "uptime": 3725.5,
    "problems": [],
    "meshes": [
        {
            "name": "paris",
            "id": "abcdefghijklmnop",
            "interface": "smeg0",
            "backend": "kernel",
            "address": "fd00::1",
            "members": 3,
            "alive": 2,
            "leader": "l" * 52,
            "epoch": 7,
            "state": "joined",
        }
    ],
    "actors": [{"name": "Gossip", "state": "running", "restarts": 0, "last_error": None}],
    "gossip": {"port": 51800, "connections": 4, "dropped": {"not-a-member": 2, "too-big": 0}},
}
MEMBER = {
    "node": "m" * 52,
    "name": "lyon",
    "address": "fd00::2",
    "role": "peer",
    "state": "alive",
    "leader": True,
    "self": False,
    "endpoints": ["192.0.2.1:51800", "[2001:db8::1]:51800"],
    "handshake_age": 12.7,
    "received": 2048,
    "sent": 5,
}


def run(daemon: CannedDaemon, *arguments: str, stdin: str | bytes | None = None) -> Result:
    """Also checks that each command in the messages works as printed."""
    result = CliRunner().invoke(main, ["--socket", str(daemon.path), *arguments], input=stdin)
    is_manual = result.stdout.startswith("Usage:") or "manual" in arguments
    assert is_manual or broken_commands(result.output) == []
    return result


def process(path: Path, *arguments: str, setup: str = "", **how: Any) -> subprocess.Popen[bytes]:
    """`setup` is Python code that runs before the command."""
    program = ["-c", f"{setup}; from smeg.cli.main import main; main()"] if setup else ["-m", "smeg.cli.main"]
    command = [sys.executable, *program, "--socket", str(path), *arguments]
    how = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **how}
    return subprocess.Popen(command, cwd=ROOT, **how)


def read_terminal(terminal: int) -> str:
    """Everything that a process writes to its terminal until it closes it."""
    read, deadline = b"", time.monotonic() + LONG
    while select.select([terminal], [], [], max(0.0, deadline - time.monotonic()))[0]:
        try:
            part = os.read(terminal, 65536)
        except OSError:
            # Linux reports EIO when the other end is closed.
            break
        if not part:
            break
        read += part
    return read.decode()


def on_terminal(daemon: CannedDaemon, command: str, columns: int = 80, **variables: str) -> str:
    """The output of a command on a terminal of this width."""
    terminal, end = pty.openpty()
    environment = {**os.environ, "COLUMNS": str(columns), "TERM": "xterm", "LANG": "C.UTF-8", **variables}
    try:
        with process(daemon.path, *command.split(), stdout=end, env=environment) as showing:
            os.close(end)
            shown = read_terminal(terminal)
        assert showing.returncode == 0
        return shown
    finally:
        os.close(terminal)
