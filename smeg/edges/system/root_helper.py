"""Sends requests from the unprivileged daemon to its root helper (`actors/root_helper/`).

For each call, the daemon passes a new socket to the helper (SCM_RIGHTS). That socket carries one request and one
response, each a line of JSON. So any thread can call, and a slow hook delays no other call. Each call has a timeout.
"""

import os
import socket
import time
from array import array
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from math import inf

from msgspec import Struct, convert, json

from smeg.edges.system.root_requests import Request
from smeg.edges.system.sockets import is_readable
from smeg.errors import LocalError, Problem
from smeg.problems.daemon import HELPER_FAILED

MAX_LINE_BYTES = 16 * 1024 * 1024
ANSWER_SECONDS = 30.0
"""The timeout for a response, in addition to the timeouts of any commands that the helper runs."""
_POLL_SECONDS = 1.0
_SOCKET_VARIABLE = "SMEGMESH_HELPER_SOCKET"
_CLOSE_SECONDS = 3.0

_connection: socket.socket | None = None
"""Like the user id, this belongs to the whole process."""


class Response(Struct, frozen=True):
    value: object = None
    problem: Problem | None = None
    errno: int = 0
    """Not 0 if a system call has failed."""


def connect(connection: socket.socket) -> None:
    global _connection
    _connection = connection


def here_or_in_helper[**P, T, U](here: Callable[P, T], in_helper: Callable[P, U]) -> Callable[P, T | U]:
    """A function that calls `in_helper` if this process has a helper (`connect`), and otherwise `here`. The helper
    itself, and a daemon that stays root, have no helper."""
    return lambda *arguments, **named: (here if _connection is None else in_helper)(*arguments, **named)


def variables_for_exec() -> dict[str, str]:
    """Make the connection survive `execve`, and return the environment variables that `connect_after_exec` needs."""
    if _connection is None:
        return {}
    _connection.set_inheritable(True)
    return {_SOCKET_VARIABLE: str(_connection.fileno())}


def connect_after_exec() -> bool:
    """Adopt the connection from before `execve`. Returns whether there was one."""
    if descriptor := os.environ.pop(_SOCKET_VARIABLE, ""):
        os.set_inheritable(int(descriptor), False)
        connect(socket.socket(fileno=int(descriptor)))
    return bool(descriptor)


def wait_for_exit() -> None:
    assert _connection is not None, "only a daemon with a helper waits"
    with suppress(ConnectionError):
        _connection.recv(1)


def send_line(connection: socket.socket, message: Struct, descriptors: Sequence[int] = ()) -> None:
    line = json.encode(message) + b"\n"
    socket.send_fds(connection, [line[:1]], descriptors)
    connection.sendall(line[1:])


def receive_line(connection: socket.socket, max_descriptors: int = 0) -> tuple[bytes, list[int]]:
    """The line is incomplete if the other end has hung up, or has sent too much."""
    first, descriptors = receive_byte(connection, max_descriptors)
    with connection.makefile("rb") as stream:
        return first + stream.readline(MAX_LINE_BYTES), descriptors


def receive_byte(connection: socket.socket, max_descriptors: int) -> tuple[bytes, list[int]]:
    byte, descriptors, _, _ = socket.recv_fds(connection, 1, max_descriptors)
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    return byte, descriptors


class Call:
    """One pending request, which is sent at construction. Raises `LocalError` (`helper-failed`)."""

    def __init__(self, request: Request, work_seconds: float = 0.0) -> None:
        """`work_seconds` is the timeout of the commands that the helper runs for this request."""
        assert _connection is not None, "only a daemon with a helper calls"
        self.descriptors: list[int] = []
        """The descriptors that came with the response. The caller has to close them."""
        self._name = type(request).__name__
        self._timeout = ANSWER_SECONDS + work_seconds
        self._waited = 0.0
        self._polled_at = inf
        try:
            with ExitStack() as on_failure:
                self._socket, other_end = socket.socketpair()
                on_failure.enter_context(self._socket)
                with other_end:
                    # `socket.send_fds` ignores its flags, and would block when the helper's queue is full.
                    rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, array("i", [other_end.fileno()])
                    _connection.sendmsg([b"."], [rights], socket.MSG_DONTWAIT)
                self._socket.settimeout(ANSWER_SECONDS)
                send_line(self._socket, request)
                on_failure.pop_all()
        except BlockingIOError:
            raise HELPER_FAILED.error("too many calls are waiting for the root helper") from None
        except TimeoutError:
            raise HELPER_FAILED.error(f"the root helper has not read {self._name} in {ANSWER_SECONDS:g} s") from None
        except OSError as error:
            raise HELPER_FAILED.error(f"cannot reach the root helper: {error.strerror}") from error

    def poll(self, now: float) -> bool:
        """Whether the response has arrived or the call has timed out. `now` is in monotonic seconds."""
        # Count at most `_POLL_SECONDS` per poll: in a longer gap the whole machine may have been frozen.
        self._waited += min(max(0.0, now - self._polled_at), _POLL_SECONDS)
        self._polled_at = now
        return self._waited >= self._timeout or is_readable(self._socket, 0.0)

    def answer[T](self, result: type[T]) -> T:
        """Wait for the response. Re-raises the helper's `LocalError` or `OSError`; raises `LocalError` on a timeout."""
        while not self.poll(time.monotonic()):
            is_readable(self._socket, min(_POLL_SECONDS, self._timeout - self._waited))
        if not is_readable(self._socket, 0.0):
            raise self._abort()
        try:
            line, self.descriptors = receive_line(self._socket, max_descriptors=2)
        except ConnectionError:
            line = b""
        except TimeoutError:
            raise self._abort() from None
        if not line.endswith(b"\n"):
            raise HELPER_FAILED.error("the root helper has hung up without an answer")
        response = json.decode(line, type=Response)
        if response.problem is not None:
            raise LocalError(response.problem.code, response.problem.message, response.problem.hint)
        if response.errno:
            raise OSError(response.errno, os.strerror(response.errno))
        return convert(response.value, result)

    def _abort(self) -> LocalError:
        """Hang up, so that the helper does not begin this work later."""
        self._socket.close()
        return HELPER_FAILED.error(f"the root helper has not answered {self._name} in {self._timeout:g} s")

    def close(self) -> None:
        """Hang up, and wait until the helper has stopped the work of this call. May be called again."""
        if self._socket.fileno() >= 0:
            with self._socket:
                self._socket.shutdown(socket.SHUT_WR)
                is_readable(self._socket, _CLOSE_SECONDS)


def ask[T](request: Request, result: type[T], work_seconds: float = 0.0) -> T:
    """Make a `Call`, and wait for its response. Raises `LocalError` and `OSError`."""
    with closing(Call(request, work_seconds)) as call:
        return call.answer(result)


def ask_for_descriptors(request: Request) -> list[int]:
    with closing(Call(request)) as call:
        call.answer(object)
        return call.descriptors


class CommandsInHelper:
    """Has the helper run the commands for a request, without blocking. `poll` returns True once they have ended, and
    `error` is then empty on success."""

    def __init__(self, request: Request, limit: float) -> None:
        """`limit` is in seconds, for all commands together."""
        self.error = ""
        self._call = Call(request, limit)

    def poll(self, now: float) -> bool:
        if not self._call.poll(now):
            return False
        with closing(self._call):
            try:
                self.error = self._call.answer(str)
            except (LocalError, OSError) as error:
                self.error = str(error)
        return True

    def close(self) -> None:
        self._call.close()
