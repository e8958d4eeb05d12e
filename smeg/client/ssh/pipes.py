"""Writes a remote command's input and reads its output, with a deadline and size limits."""

import os
import select
import subprocess
import time
from collections.abc import Iterator

from smeg.errors import LocalError

MAX_OUTPUT_BYTES = 2 * 2**20
"""The limit for standard output. The largest expected output, of `smeg-cli status`, is a fraction of it."""
MAX_ERROR_BYTES = 64 * 2**20
"""The limit for standard error, where a failed compiler prints much. Only the last block is kept."""
BLOCK_BYTES = 64 * 1024


class Pipes:
    """For a process whose output and errors are unbuffered pipes. All methods raise `LocalError`: `ssh-timeout`, and
    `remote-failed` for too much output."""

    def __init__(self, process: subprocess.Popen[bytes], seconds: float) -> None:
        assert process.stdout is not None and process.stderr is not None
        self._process = process
        self._seconds = seconds
        self._deadline = time.monotonic() + seconds
        self._stdout = process.stdout.fileno()
        self._stderr = process.stderr.fileno()
        self._open_pipes = {self._stdout, self._stderr}
        self._output = bytearray()
        self._last_errors = b""
        self._error_bytes = 0

    def write(self, data: bytes) -> None:
        """Write to standard input. If the command has exited, the rest is dropped; `finish` then reports why."""
        assert self._process.stdin is not None
        stdin = self._process.stdin.fileno()
        unsent = memoryview(data)
        os.set_blocking(stdin, False)
        while unsent:
            if stdin in self._wait(stdin):
                try:
                    unsent = unsent[os.write(stdin, unsent) :]
                except BrokenPipeError:
                    return

    def end_input(self) -> None:
        if self._process.stdin is not None:
            self._process.stdin.close()

    def lines(self) -> Iterator[str]:
        """Each line of the output, as soon as it is complete."""
        start = 0
        while True:
            if (end := self._output.find(b"\n", start)) >= 0:
                yield self._output[start:end].decode(errors="replace")
                start = end + 1
            elif self._stdout in self._open_pipes:
                self._wait()
            else:
                return

    def finish(self) -> tuple[int, str, str]:
        """Wait until the process ends. Returns its exit status, its whole output, and the end of its errors."""
        self.end_input()
        while self._open_pipes:
            self._wait()
        try:
            status = self._process.wait(self._seconds_left())
        except subprocess.TimeoutExpired:
            raise self._timeout_error() from None
        return status, self._output.decode(errors="replace"), self._last_errors.decode(errors="replace")

    def _wait(self, stdin: int | None = None) -> set[int]:
        """Wait for the pipes, and read what has arrived. Returns the descriptors that were ready."""
        poll = select.poll()
        for descriptor in self._open_pipes:
            poll.register(descriptor, select.POLLIN)
        if stdin is not None:
            poll.register(stdin, select.POLLOUT)
        ready = {descriptor for descriptor, _ in poll.poll(1000 * self._seconds_left())}
        for descriptor in ready & self._open_pipes:
            self._read(descriptor)
        return ready

    def _read(self, descriptor: int) -> None:
        block = os.read(descriptor, BLOCK_BYTES)
        if not block:
            self._open_pipes.remove(descriptor)
        elif descriptor == self._stdout:
            self._output += block
            _check_size(len(self._output), MAX_OUTPUT_BYTES, "standard output")
        else:
            self._last_errors = (self._last_errors + block)[-BLOCK_BYTES:]
            self._error_bytes += len(block)
            _check_size(self._error_bytes, MAX_ERROR_BYTES, "standard error")

    def _seconds_left(self) -> float:
        if (left := self._deadline - time.monotonic()) <= 0:
            raise self._timeout_error()
        return left

    def _timeout_error(self) -> LocalError:
        return LocalError("ssh-timeout", f"a command on that machine has not ended within {self._seconds:g} s")


def _check_size(size: int, limit: int, stream: str) -> None:
    if size > limit:
        message = f"a command on that machine has written more than {limit // 2**20} MiB to {stream}"
        raise LocalError("remote-failed", message)
