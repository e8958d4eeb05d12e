"""Runs the commands of one hook one after another, without a shell, and with a time limit.

Each command has its own process group. Background processes that it starts live on when the command has ended, also
after the end of the daemon. Nothing here blocks: the owner calls `poll` regularly.
"""

from __future__ import annotations

import os
import signal
import stat
import subprocess
import threading
from collections import deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from smeg.errors import LocalError, Problem
from smeg.model.hooks import Command, Hook

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
KEPT = 300
"""bytes of a command's last output that are kept for the error message."""
READ, READS = 64 * 1024, 16
"""bytes per read, and the most reads in a row."""


class HookRun:
    """The constructor starts the first command. If a command fails, `problem` is set, and the commands after it are not
    run."""

    def __init__(
        self, hook: Hook, commands: Iterable[Command], environment: Mapping[str, str], limit: float, now: float
    ) -> None:
        """`limit` is in seconds, for all commands together."""
        self.hook = hook
        self.problem: Problem | None = None
        self._commands = deque(commands)
        self._environment = {"PATH": PATH, "LANG": "C.UTF-8", **environment}
        self._limit = limit
        self._until = now + limit
        self._program = ""
        self._running: subprocess.Popen[bytes] | None = None
        self._output = b""
        self._begin()

    @property
    def until(self) -> float:
        """When a command that still runs is killed, in monotonic seconds."""
        return self._until

    def poll(self, now: float) -> bool:
        """Read output, and start the next command if one has ended. Returns whether the whole run is over."""
        while self._running is not None:
            self._read(self._running)
            status = self._running.poll()
            if status is None and now < self._until:
                return False
            self._end(self._running, status)
            if self.problem is None:
                self._begin()
        return True

    def close(self) -> None:
        """Kill the command that still runs."""
        if self._running is not None:
            _kill(self._running)
            self._running = None

    def _begin(self) -> None:
        if not self._commands:
            return
        words = self._commands.popleft().words
        self._program, self._output = words[0], b""
        try:
            self._running = subprocess.Popen(
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=self._environment,
                cwd="/",
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            self._fail(f"cannot run: {getattr(error, 'strerror', None) or error}")
            return
        assert self._running.stdout is not None
        os.set_blocking(self._running.stdout.fileno(), False)

    def _read(self, running: subprocess.Popen[bytes]) -> bool:
        """Read the output so far. Returns False at its end, when no process can write any more."""
        assert running.stdout is not None
        with suppress(BlockingIOError):
            for _ in range(READS):
                output = os.read(running.stdout.fileno(), READ)
                if not output:
                    return False
                self._output = (self._output + output)[-KEPT:]
        return True

    def _end(self, running: subprocess.Popen[bytes], status: int | None) -> None:
        if self._read(running) and status is not None:
            _drain(running)
        self._running = None
        _kill(running)
        if status is None:
            self._fail(f"did not end within {self._limit:g} s, and was killed")
        elif status:
            printable = "".join(c if c.isprintable() else " " for c in self._output.decode(errors="replace"))
            output = " ".join(printable.split())
            how = f"failed with status {status}" if status > 0 else f"was killed by signal {-status}"
            self._fail(f"{how}: {output}" if output else how)

    def _fail(self, why: str) -> None:
        message = f"{self.hook}: {self._program} {why}"
        self.problem = Problem("hook-failed", message, f"check the command in the setting {self.hook}")


def _drain(ended: subprocess.Popen[bytes]) -> None:
    """Start a process that reads and drops further output of a command that has ended. Otherwise its background
    processes would be killed by SIGPIPE as soon as they write."""
    assert ended.stdout is not None
    os.set_blocking(ended.stdout.fileno(), True)
    with suppress(OSError):
        reader = subprocess.Popen(
            ["cat"],
            stdin=ended.stdout,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={"PATH": PATH},
            cwd="/",
            start_new_session=True,
        )
        threading.Thread(target=reader.wait, name="hook output", daemon=True).start()


def _kill(running: subprocess.Popen[bytes]) -> None:
    """Kill a command that still runs, and the background processes in its process group. Processes that have started
    their own session stay."""
    if running.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(running.pid, signal.SIGKILL)
        running.wait()
    if running.stdout is not None:
        running.stdout.close()


def check_trusted(path: Path) -> None:
    """Check that only this user and root can write or replace a file, because the commands in it are run.

    Raises `LocalError`: `hooks-exposed`.
    """
    real = path.resolve()
    for each in (real, *real.parents):
        found = each.stat()
        sticky = stat.S_ISDIR(found.st_mode) and found.st_mode & stat.S_ISVTX
        if found.st_uid not in (0, os.geteuid()):
            what, how = f"{each} belongs to another user", f"chown root {each}"
        elif found.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not sticky:
            what, how = f"other users can change {each}", f"chmod go-w {each}"
        else:
            continue
        raise LocalError("hooks-exposed", f"the configuration contains commands to run, but {what}", how)
