"""Sends requests to the daemon's control socket (`control.py`), and fails at once if no daemon is listening.

The machine is *down* from `smeg-cli down` until `smeg-cli up`. Errors then say so, because root's daemon cannot run.
"""

import math
import os
import socket
import stat
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, cast

import zmq

from smeg.commands.declaration import Call, Fields
from smeg.commands.protocol import MAX_REPLY, Command, decode_reply, encode_request
from smeg.edges.control_socket.control_group import SOCKET_MODE
from smeg.edges.system.down_marker import SOCKET, down_error, is_down
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.errors import LocalError, Problem
from smeg.util.default_paths import control_socket, default_folders, lasting_runtime_dir

MAX_PATH = zmq.IPC_PATH_MAX_LEN
"""In bytes. A longer path does not fit into a socket address."""
_HUNG_HINT = "allow more time with --timeout; if smeg-node still does not answer, run `smeg-cli service restart`"
_SLOW_HINT = "see `smeg-cli status`, or allow more time with --timeout"
_POLL_INTERVAL = 0.5
"""Seconds between liveness checks of the daemon while waiting for a reply."""


def socket_address(path: Path) -> str:
    name = os.fsencode(path)
    if len(name) > MAX_PATH:
        message = f"the path of the control socket has {len(name)} bytes, and the limit is {MAX_PATH}: {path}"
        raise LocalError("socket-path-too-long", message, "choose a shorter runtimeDir")
    try:
        return f"ipc://{name.decode()}"
    except UnicodeDecodeError:
        message = "the path of the control socket is not UTF-8"
        raise LocalError("socket-path-unusable", message, "choose another runtimeDir") from None


def call(path: Path, command: str, arguments: Mapping[str, Any], timeout: float) -> dict[str, Any]:
    """Send a command to the daemon at `path`, and return its result, waiting at most `timeout` seconds.

    Raises `RemoteError` if the reply is malformed, and otherwise `LocalError`:

    - `daemon-not-running`, `down` and `no-permission`, without waiting
    - `daemon-stopped` and `timeout`
    - the errors of `encode_request`
    - any problem that the daemon replies with, under its own code
    """
    deadline = time.monotonic() + timeout
    request = encode_request(Command(command, arguments))
    address = socket_address(path)
    _check_listening(path)
    context = zmq.Context()
    try:
        requester: zmq.Socket[bytes] = context.socket(zmq.REQ)
        requester.setsockopt(zmq.MAXMSGSIZE, MAX_REPLY)
        requester.connect(address)
        requester.send(request, zmq.NOBLOCK)
        while not requester.poll(_poll_timeout_ms(deadline - time.monotonic())):
            if time.monotonic() >= deadline:
                message = f"smeg-node did not answer {command} within {timeout:g} s, but may still complete it"
                hint = _HUNG_HINT if command == "status" else _SLOW_HINT
                raise LocalError("timeout", message, hint)
            _check_still_running(path)
        reply = decode_reply(requester.recv())
    except zmq.ZMQError as error:
        message = f"cannot talk to smeg-node: {error.strerror}"
        raise LocalError("control-failed", message, "try again") from error
    finally:
        context.destroy(linger=0)
    if isinstance(reply, Problem):
        failure = LocalError(reply.code, reply.message, reply.hint)
        failure.problem = reply  # It may name a field.
        raise failure
    return reply


def send[R: Fields](path: Path, request: Call[R], timeout: float) -> R:
    """A typed `call`, for a command declared in `smeg/commands`."""
    reply = cast("R", call(path, request.name, request.arguments, timeout))
    request.complete(reply)  # Fills in the fields that the daemon omits.
    return reply


def default_socket() -> Path:
    """This user's socket. If it is missing, root's instead, provided that its folder exists or the machine is down."""
    if (runtime_dir := os.environ.get("SMEG_RUNTIME_DIR", "")).startswith("/"):
        return control_socket(Path(runtime_dir))
    _, own_runtime_dir = default_folders(root=os.geteuid() == 0, environ=os.environ)
    own_socket = control_socket(own_runtime_dir)
    if has_own_daemon():
        lasting_socket = control_socket(lasting_runtime_dir(os.environ))
        return lasting_socket if os.path.exists(lasting_socket) else own_socket
    if own_socket.exists():
        return own_socket
    return SOCKET if SOCKET.parent.exists() or is_down() else own_socket


def _poll_timeout_ms(seconds_left: float) -> int:
    return math.ceil(1000 * min(_POLL_INTERVAL, max(seconds_left, 0.0)))


def _check_still_running(path: Path) -> None:
    try:
        _check_listening(path)
    except LocalError as error:
        message = "smeg-node stopped before it answered"
        raise LocalError("daemon-stopped", message, "see its log, and start it again with `smeg-cli up`") from error


def _check_listening(path: Path) -> None:
    """Raise `LocalError` unless a trusted daemon listens at `path` and this user may connect. A plain connect(2) shows
    that at once, whereas ZeroMQ would retry forever."""
    try:
        status = path.stat()
        if not stat.S_ISSOCK(status.st_mode):
            raise _not_running_error(path, "is not a socket")
        if not _may_use(status):
            raise _no_permission_error(path)
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            probe.setblocking(False)
            probe.connect(str(path))
    except BlockingIOError:
        # The listen backlog is full, so a daemon is there.
        return
    except PermissionError:
        raise _no_permission_error(path) from None
    except FileNotFoundError, NotADirectoryError:
        raise _not_running_error(path, "does not exist") from None
    except ConnectionRefusedError:
        raise _not_running_error(path, "exists, but no process listens there") from None
    except OSError as error:
        message = f"cannot reach {path}: {error.strerror}"
        raise LocalError("control-failed", message, "check the path") from error


def _not_running_error(path: Path, reason: str) -> LocalError:
    if path == SOCKET and is_down():
        return down_error()
    hint = "start it with `smeg-cli up`, or give the socket of a running one with --socket"
    return LocalError("daemon-not-running", f"smeg-node is not running: {path} {reason}", hint)


def _no_permission_error(path: Path) -> LocalError:
    if path == SOCKET and is_down():
        return down_error()
    hint = (
        "run this as root, for example with sudo; `smeg-cli service allow USER` lets a user see status and members "
        "without sudo"
    )
    return LocalError("no-permission", f"user {os.geteuid()} has no permission to use {path}", hint)


def _may_use(status: os.stat_result) -> bool:
    """Root may use any socket, and others root's, their own, or one that is shared with one of their groups. Any other
    belongs to another user's daemon, which is not trusted with this user's requests."""
    is_shared = stat.S_IMODE(status.st_mode) == SOCKET_MODE and status.st_gid in {os.getegid(), *os.getgroups()}
    return os.geteuid() == 0 or status.st_uid in (0, os.geteuid()) or is_shared
