"""Runs ML-KEM in a separate process, which ends after a while without questions.

The Python package `cryptography` and its OpenSSL take 7 MiB of memory, and a daemon needs them only for a moment each
hour. Secrets go through a socket that only the two processes have. If the process cannot be started, or fails, the
daemon computes the answers itself.

After an upgrade, a daemon that still runs the old release starts this module of the new one. So the format of questions
and answers must never change: it is that of `smeg.paths.ml_kem`, with one more byte before each answer.
"""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from contextlib import suppress

from smeg.errors import LocalError
from smeg.paths.ml_kem import LONGEST, answer, lacking

IDLE_TIMEOUT = 10.0
"""seconds without a question after which the process ends. Tunnels often come into use together."""
ANSWER_TIMEOUT = 5.0
"""seconds to wait for an answer. The process takes about 0.1 s to start, and 0.001 s for a question."""
_ANSWERED, _REFUSED, _LACKS = b"+", b"-", b"?"


class MlKemProcess:
    """An implementation of `smeg.paths.ml_kem.MlKem` that several threads may call."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._connection: socket.socket | None = None
        self._works = True

    def __call__(self, question: bytes) -> bytes:
        with self._lock:
            if self._works and not (reply := self._ask(question)):
                # The process has ended, or was never started.
                self._start()
                reply = self._ask(question)
                self._works = bool(reply)
            if not self._works:
                return answer(question)
        if reply == _LACKS:
            raise lacking()
        if reply == _REFUSED:
            raise ValueError("ML-KEM-768 has no answer to this")
        return reply[1:]

    def _ask(self, question: bytes) -> bytes:
        """The answer of the process; empty if it does not run, or fails."""
        if self._connection is None:
            return b""
        with suppress(OSError):
            self._connection.send(question)
            if reply := self._connection.recv(1 + LONGEST):
                return reply
        self.close()
        return b""

    def close(self) -> None:
        """End the process. The next question starts it again."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _start(self) -> None:
        with suppress(OSError):
            ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            ours.settimeout(ANSWER_TIMEOUT)
            self._connection = ours
            with theirs:
                process = subprocess.Popen(
                    [sys.executable, "-P", "-m", __name__],
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    cwd="/",
                    start_new_session=True,
                )
            # Without a `wait`, the ended process would stay as a zombie.
            threading.Thread(target=process.wait, name="ml-kem", daemon=True).start()


def main() -> None:
    connection = socket.socket(fileno=sys.stdin.fileno())
    connection.settimeout(IDLE_TIMEOUT)
    # `recv` returns nothing when the daemon has closed its end, and raises a timeout after `IDLE_TIMEOUT`.
    with suppress(OSError):
        while question := connection.recv(LONGEST):
            connection.send(_reply_to(question))


def _reply_to(question: bytes) -> bytes:
    try:
        return _ANSWERED + answer(question)
    except ValueError:
        return _REFUSED
    except LocalError as error:
        if error.problem.code != "no-ml-kem":
            raise
        return _LACKS


if __name__ == "__main__":
    main()
