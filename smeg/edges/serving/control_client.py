"""The other end of the control socket (`control.py`). It notices at once if no daemon is there."""

from __future__ import annotations

import math
import os
import socket
import stat
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, cast

import zmq

from smeg.commands.declaration import Call, R
from smeg.control_protocol import (
    MAX_REPLY,
    Command,
    decode_reply,
    encode_request,
)
from smeg.default_paths import control_socket, default_folders
from smeg.edges.serving.control_group import SOCKET_MODE
from smeg.edges.system.down_marker import SOCKET, down_error, is_down
from smeg.errors import LocalError, Problem

MAX_PATH = zmq.IPC_PATH_MAX_LEN
"""In bytes. A longer path does not fit into a socket address."""
_IF_HUNG = "allow more time with --timeout; if smeg-node still does not answer, run `smeg-cli service restart`"
_POLL_INTERVAL = 0.5
"""Seconds between two checks that the daemon still runs, while its answer is awaited."""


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
    """Send a command to the daemon behind `path`, and return the result that it answers within `timeout` seconds.

    Raises `LocalError`:

    - `daemon-not-running`, `down` and `no-permission`, all at once
    - `daemon-stopped` and `timeout`
    - the errors of `encode_request`
    - every problem that the daemon answers, with its own code

    Raises `RemoteError` if the reply is malformed.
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
        while not requester.poll(_milliseconds(deadline - time.monotonic())):
            if time.monotonic() >= deadline:
                message = f"smeg-node did not answer {command} within {timeout:g} s, but may still complete it"
                hint = _IF_HUNG if command == "status" else "see `smeg-cli status`, or allow more time with --timeout"
                raise LocalError("timeout", message, hint)
            _check_still_running(path)
        answer = decode_reply(requester.recv())
    except zmq.ZMQError as error:
        message = f"cannot talk to smeg-node: {error.strerror}"
        raise LocalError("control-failed", message, "try again") from error
    finally:
        context.destroy(linger=0)
    if isinstance(answer, Problem):
        raise LocalError(answer.code, answer.message, answer.hint)
    return answer


def send(path: Path, request: Call[R], timeout: float) -> R:
    """The same as `call`, with the types of a declared command."""
    answer = cast("R", call(path, request.name, request.arguments, timeout))
    request.complete(answer)
    return answer


def default_socket() -> Path:
    """The socket of this user's daemon, or of root's daemon if only that exists."""
    if (named := os.environ.get("SMEG_RUNTIME_DIR", "")).startswith("/"):
        return control_socket(Path(named))
    own = control_socket(default_folders(os.geteuid() == 0, os.environ)[1])
    of_root = control_socket(default_folders(True, {})[1])
    return of_root if not own.exists() and (of_root.parent.exists() or is_down()) else own


def _milliseconds(left: float) -> int:
    return math.ceil(1000 * min(_POLL_INTERVAL, max(left, 0.0)))


def _check_still_running(path: Path) -> None:
    try:
        _check_listening(path)
    except LocalError as error:
        message = "smeg-node stopped before it answered"
        raise LocalError("daemon-stopped", message, "see its log, and start it again with `smeg-cli up`") from error


def _check_listening(path: Path) -> None:
    """Check that a daemon listens at this path and lets this user in. A plain connection shows it at once, but ZeroMQ
    would try for ever."""
    try:
        status = path.stat()
        if not stat.S_ISSOCK(status.st_mode):
            raise _not_running(path, "is not a socket")
        if os.geteuid() not in (0, status.st_uid) and status.st_uid != 0 and not _is_open_to_own_group(status):
            raise _no_permission(path)
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            probe.setblocking(False)
            probe.connect(str(path))
    except BlockingIOError:
        # The queue of the socket is full, so a daemon is there.
        return
    except PermissionError:
        raise _no_permission(path) from None
    except (FileNotFoundError, NotADirectoryError):
        raise _not_running(path, "does not exist") from None
    except ConnectionRefusedError:
        raise _not_running(path, "exists, but no process listens there") from None
    except OSError as error:
        message = f"cannot reach {path}: {error.strerror}"
        raise LocalError("control-failed", message, "check the path") from error


def _not_running(path: Path, why: str) -> LocalError:
    if path == SOCKET and is_down():
        return down_error()
    hint = "start it with `smeg-cli up`, or give the socket of a running one with --socket"
    return LocalError("daemon-not-running", f"smeg-node is not running: {path} {why}", hint)


def _no_permission(path: Path) -> LocalError:
    if path == SOCKET and is_down():
        return down_error()
    hint = (
        "run this as root, for example with sudo; `smeg-cli service allow USER` lets a user see status and members "
        "without sudo"
    )
    return LocalError("no-permission", f"user {os.geteuid()} has no permission to use {path}", hint)


def _is_open_to_own_group(status: os.stat_result) -> bool:
    """Whether a socket was given to a group of this process, and to nobody else."""
    return stat.S_IMODE(status.st_mode) == SOCKET_MODE and status.st_gid in {os.getegid(), *os.getgroups()}
