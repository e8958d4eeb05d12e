"""Runs commands one after another in the background, without a shell, and with a time limit.

Each command has its own process group. Background processes that it starts outlive both the command and the daemon.
Nothing here blocks: the owner calls `poll` regularly.
"""

import os
import signal
import subprocess
import threading
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from smeg.util.text_decoding import short_line

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MAX_OUTPUT = 300
"""Bytes of a command's last output that are kept for the error message."""
READ_BYTES = 64 * 1024
MAX_READS = 16
"""The maximum number of reads in one `poll`, so that a noisy command cannot block the caller."""


class CommandSequence:
    """Starts at construction, like `subprocess.Popen`. Stops at the first failure, which `error` describes."""

    def __init__(
        self, commands: Iterable[Sequence[str]], limit: float, now: float, environment: Mapping[str, str] | None = None
    ) -> None:
        """`limit` is in seconds, for all commands together. Without `environment` they get that of this process."""
        self.error = ""
        self._commands = deque(commands)
        self._environment = environment
        self._timeout = limit
        self._deadline = now + limit
        self._program = ""
        self._running: subprocess.Popen[bytes] | None = None
        self._output = b""
        self._start_next()

    def poll(self, now: float) -> bool:
        """Read output, and start the next command if one has ended. Returns whether the whole run is over."""
        while self._running is not None:
            self._read_output(self._running)
            status = self._running.poll()
            if status is None and now < self._deadline:
                return False
            self._finish(self._running, status)
            if not self.error:
                self._start_next()
        return True

    def close(self) -> None:
        if self._running is not None:
            _kill(self._running)
            self._running = None

    def _start_next(self) -> None:
        if not self._commands:
            return
        words = self._commands.popleft()
        self._program = words[0]
        self._output = b""
        try:
            self._running = _spawn(words, stdin=subprocess.DEVNULL, output=subprocess.PIPE, env=self._environment)
        except (OSError, ValueError) as error:
            self.error = f"{self._program} cannot run: {getattr(error, 'strerror', None) or error}"
            return
        assert self._running.stdout is not None
        os.set_blocking(self._running.stdout.fileno(), False)

    def _read_output(self, process: subprocess.Popen[bytes]) -> bool:
        """Read the available output. Returns False at EOF, when no process has the pipe open any more."""
        assert process.stdout is not None
        with suppress(BlockingIOError):
            for _ in range(MAX_READS):
                output = os.read(process.stdout.fileno(), READ_BYTES)
                if not output:
                    return False
                self._output = (self._output + output)[-MAX_OUTPUT:]
        return True

    def _finish(self, process: subprocess.Popen[bytes], status: int | None) -> None:
        """`status` is None if the command has timed out."""
        is_pipe_open = self._read_output(process)
        if is_pipe_open and status is not None:
            _drain(process)
        self._running = None
        _kill(process)
        if status is None:
            self.error = f"{self._program} did not end within {self._timeout:g} s, and was killed"
        elif status:
            output = short_line(self._output.decode(errors="replace"), MAX_OUTPUT)
            outcome = f"failed with status {status}" if status > 0 else f"was killed by signal {-status}"
            self.error = f"{self._program} {outcome}" + (f": {output}" if output else "")


def _spawn(words: Sequence[str], stdin: int, output: int, env: Mapping[str, str] | None) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        words, stdin=stdin, stdout=output, stderr=subprocess.STDOUT, env=env, cwd="/", start_new_session=True
    )


def _drain(exited: subprocess.Popen[bytes]) -> None:
    """Start a process that reads and drops further output of a command that has ended. Otherwise its background
    processes would be killed by SIGPIPE as soon as they write."""
    assert exited.stdout is not None
    os.set_blocking(exited.stdout.fileno(), True)
    with suppress(OSError):
        reader = _spawn(["cat"], stdin=exited.stdout.fileno(), output=subprocess.DEVNULL, env={"PATH": PATH})
        threading.Thread(target=reader.wait, name="command output", daemon=True).start()


def _kill(process: subprocess.Popen[bytes]) -> None:
    """Kill a command that still runs, and the background processes in its process group. Processes that have started
    their own session stay."""
    if process.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    if process.stdout is not None:
        process.stdout.close()
