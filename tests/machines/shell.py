"""Runs shell commands in the namespaces of another process: on a machine, or on the router."""

import os
import signal
import subprocess
from contextlib import suppress

import pytest

from tests.helpers.nodes import PATIENCE, wait_for

COMMAND_SECONDS = 180
_ENVIRONMENT = (
    "HOME=/root", "LANG=C.UTF-8", "TERM=dumb", "COLUMNS=200",
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
)  # fmt: skip


class Shell:
    """Root's shell. A command is run by `sh -ec`, and its errors are part of its output."""

    name: str

    def _nsenter(self) -> list[str]:
        """The arguments with which nsenter gets there."""
        raise NotImplementedError

    def argv(self, command: str) -> list[str]:
        """The command line that runs a command there, for `subprocess` on the host."""
        return ["nsenter", *self._nsenter(), "env", "-i", *_ENVIRONMENT, "sh", "-ec", command]

    def command_line(self, argv: list[str]) -> list[str]:
        """The command line that runs a program of the host, such as a browser, in the network there."""
        return ["nsenter", *(word for word in self._nsenter() if word.startswith("--target")), "--net", *argv]

    def attempt(
        self, command: str, *, stdin: bytes = b"", seconds: float = COMMAND_SECONDS
    ) -> subprocess.CompletedProcess[str]:
        """Run a command, whatever its status. The test fails if it does not end."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(self.argv(command), start_new_session=True, **pipes) as process:
            try:
                output, _ = process.communicate(stdin, timeout=seconds * PATIENCE)
            except BaseException as error:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                if isinstance(error, subprocess.TimeoutExpired):
                    said = (error.output or b"").decode(errors="replace")
                    pytest.fail(f"{self.name}# {command}\n{said}(no end within {error.timeout:g} s)")
                raise
        return subprocess.CompletedProcess(command, process.returncode, output.decode(errors="replace"))

    def run(self, command: str, *, stdin: bytes = b"", seconds: float = COMMAND_SECONDS) -> str:
        """Run a command and return its output. The test fails if the command does."""
        done = self.attempt(command, stdin=stdin, seconds=seconds)
        if done.returncode:
            pytest.fail(f"{self.name}# {command}\n{done.stdout}(status {done.returncode})")
        return done.stdout

    def succeeds(self, command: str) -> bool:
        return self.attempt(command).returncode == 0

    def eventually(self, command: str, seconds: float = 30) -> str:
        """Repeat a command until it succeeds, and return its output. `seconds` is as in `wait_for`."""
        last = subprocess.CompletedProcess(command, 1, "")

        def has_succeeded() -> bool:
            nonlocal last
            last = self.attempt(command)
            return last.returncode == 0

        try:
            wait_for(f"{self.name}# {command}", has_succeeded, seconds)
        except pytest.fail.Exception as failure:
            pytest.fail(f"{failure.msg}\n{last.stdout}")
        return last.stdout
