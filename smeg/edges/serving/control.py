"""The control socket, on which users of this machine send requests to the daemon over `ipc://`.

Access is decided before a byte is read. The folder and the socket belong to the daemon's user alone, and libzmq closes
every connection whose process (`SO_PEERCRED`, see unix(7)) runs as another user, except root. If the configuration
names a group, its members may pass through the folder and connect, too. Members of the group `VIEWERS` get
read-only access. If there is such a group, each request is checked instead.

`ControlServer` is the daemon's end, and never waits. `call` is the other end, and notices at once if no daemon is
there.
"""

from __future__ import annotations

import math
import os
import socket
import stat
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

import zmq

from smeg.commands.declaration import Call, R
from smeg.edges.serving.control_group import (
    VIEWERS,
    close_to_groups,
    default_group,
    find_group,
    give_to_group,
    is_in_group,
    is_open_to_own_group,
    let_group_connect,
    let_group_enter,
    open_to_group,
)
from smeg.errors import LocalError, Problem, RemoteError
from smeg.folders import control_socket, default_folders
from smeg.requests import (
    MAX_REPLY,
    MAX_REQUEST,
    Command,
    decode_reply,
    decode_request,
    encode_reply,
    encode_request,
)

MAX_PATH = zmq.IPC_PATH_MAX_LEN
"""In bytes. A longer path does not fit into a socket address."""
_LINGER = 250
"""Milliseconds that `close` may wait until answers have been delivered."""
_HANDSHAKE = 3000
"""Milliseconds after which a connection that sends nothing is closed."""
_POLL_INTERVAL = 0.5
"""Seconds between two checks that the daemon still runs, while its answer is awaited."""


def _address(path: Path) -> str:
    name = os.fsencode(path)
    if len(name) > MAX_PATH:
        message = f"the path of the control socket has {len(name)} bytes, and the limit is {MAX_PATH}: {path}"
        raise LocalError("socket-path-too-long", message, "choose a shorter runtimeDir")
    try:
        return f"ipc://{name.decode()}"
    except UnicodeDecodeError:
        message = "the path of the control socket is not UTF-8"
        raise LocalError("socket-path-unusable", message, "choose another runtimeDir") from None


class ControlServer:
    """Listens from construction to `close`. Belongs to one thread, like every ZeroMQ socket.

    Raises `LocalError`: `already-running` if another daemon holds the folder, `folder-exposed` if others can get into
    it, `no-such-group`, `socket-path-too-long`, `socket-path-unusable`, `socket-unguarded`, `store-failed`.
    """

    def __init__(self, path: Path, group: str = "", viewers: str = VIEWERS) -> None:
        """`group` is the name of a group whose members may send requests, too. If it is empty, the group is `smeg-api`,
        if this host has it. The members of the group `viewers` get read-only access."""
        # Slow to import, and the command line imports this module for `call`.
        from smeg.commands.catalogue import VIEWING
        from smeg.edges.disk.keyfiles import private_folder
        from smeg.edges.disk.lock import StateLock

        address = _address(path)
        self._viewing = VIEWING
        self._group = find_group(group) if group else default_group()
        if self._group is not None:
            try:
                open_to_group(path.parent, self._group)
            except LocalError:
                # The configuration does not name the default group, so the daemon can do without it.
                if group:
                    raise
                self._group = None
        if self._group is None:
            close_to_groups(path.parent)
            private_folder(path.parent)
        self._viewers = default_group(viewers)
        if self._viewers is not None and not let_group_enter(path.parent, self._viewers):
            self._viewers = None
        # Take the lock before the bind, because libzmq would take the path away from a running daemon.
        self._lock = StateLock(path.parent)
        self._path = path
        self._context = zmq.Context()
        self.dropped = 0
        """Answers that were dropped because the client had gone or did not read."""
        self.socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        """For polling only."""
        try:
            self._bind(address)
        except BaseException:
            self.close()
            raise

    @property
    def _is_private(self) -> bool:
        """Whether no group may use the socket."""
        return self._group is None and self._viewers is None

    def _bind(self, address: str) -> None:
        with suppress(FileNotFoundError):
            # libzmq would remove any file at this path.
            if not stat.S_ISSOCK(self._path.lstat().st_mode):
                message = f"{self._path} exists and is not a socket"
                raise LocalError("socket-path-unusable", message, "move it away, or choose another runtimeDir")
        self.socket.setsockopt(zmq.MAXMSGSIZE, MAX_REQUEST)
        self.socket.setsockopt(zmq.HANDSHAKE_IVL, _HANDSHAKE)
        self.socket.setsockopt(zmq.LINGER, _LINGER)
        self.socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
        try:
            # Each call adds one user to the filter. A filter for a group would only know the members that /etc/group
            # names.
            for user in (os.geteuid(), 0) if self._is_private else ():
                self.socket.setsockopt(zmq.IPC_FILTER_UID, user)
        except zmq.ZMQError as error:
            message = "this libzmq cannot identify who connects to a local socket"
            raise LocalError("socket-unguarded", message, "install pyzmq from its official wheels") from error
        before = os.umask(0o177)
        try:
            self.socket.bind(address)
        except zmq.ZMQError as error:
            message = f"cannot listen on {self._path}: {error.strerror}"
            raise LocalError("socket-path-unusable", message, "choose another runtimeDir") from error
        finally:
            os.umask(before)
        if self._group is not None:
            give_to_group(self._path, self._group)
        if self._viewers is not None:
            let_group_connect(self._path, self._viewers)

    @property
    def descriptor(self) -> int:
        """Readable when there may be a request. It does not report those that came before the last `reply`, so call
        `receive` after that until there is none."""
        return int(self.socket.getsockopt(zmq.FD))

    def receive(self) -> tuple[bytes, Command] | None:
        """The next request with the routing id of its client, or None if there is none now. Malformed requests are
        answered here."""
        while True:
            try:
                head, *other_frames = self.socket.recv_multipart(zmq.NOBLOCK, copy=False)
            except zmq.Again:
                return None
            client, frames = head.bytes, [frame.bytes for frame in other_frames]
            try:
                read_only = self._is_read_only(int(head.get(zmq.SRCFD)))
                match frames:
                    case [b"", data]:
                        command = decode_request(data)
                    case _:
                        raise RemoteError("bad-request", "a request must be one frame after an empty one")
                if read_only and command.name not in self._viewing:
                    message = "this user has read-only access to smeg-node"
                    raise RemoteError("no-permission", message, "run this as root, for example with sudo")
                return client, command
            except RemoteError as error:
                self.reply(client, error.problem)

    def _is_read_only(self, descriptor: int) -> bool:
        """Whether the process at the other end of this connection has read-only access. Raises `RemoteError` if it has
        none."""
        if self._is_private:
            return False
        if is_in_group(descriptor, self._group, if_unknown=self._viewers is None):
            return False
        if self._viewers is None or not is_in_group(descriptor, self._viewers):
            raise RemoteError("no-permission", "this process is not in a group that may use the socket")
        return True

    def reply(self, client: bytes, answer: Mapping[str, Any] | Problem) -> None:
        """Answer a request. If the answer cannot be sent as it is, the client gets the problem with it instead."""
        try:
            data = encode_reply(answer)
        except LocalError as error:
            data = encode_reply(error.problem)
        try:
            self.socket.send_multipart([client, b"", data], zmq.NOBLOCK)
        except zmq.ZMQError:
            self.dropped += 1

    def close(self) -> None:
        """Stop listening. Afterwards the socket file and the lock file are gone. May be called again."""
        if self._context.closed:
            return
        self.socket.close()
        # This waits until libzmq has released the path.
        self._context.term()
        with suppress(OSError):
            if stat.S_ISSOCK(self._path.lstat().st_mode):
                self._path.unlink()
        self._lock.close()


def call(path: Path, command: str, arguments: Mapping[str, Any], timeout: float) -> dict[str, Any]:
    """Send a command to the daemon behind `path`, and return the result that it answers within `timeout` seconds.

    Raises `LocalError`:

    - `daemon-not-running` and `no-permission`, both at once
    - `daemon-stopped` and `timeout`
    - the errors of `encode_request`
    - every problem that the daemon answers, with its own code

    Raises `RemoteError` if the reply is malformed.
    """
    deadline = time.monotonic() + timeout
    request = encode_request(Command(command, arguments))
    address = _address(path)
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
                raise LocalError("timeout", message, "see `smeg-cli status`, or allow more time with --timeout")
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
    return cast("R", call(path, request.name, request.arguments, timeout))


def default_socket() -> Path:
    """The socket of this user's daemon, or of root's daemon if only that exists."""
    if (named := os.environ.get("SMEG_RUNTIME_DIR", "")).startswith("/"):
        return control_socket(Path(named))
    own = control_socket(default_folders(os.geteuid() == 0, os.environ)[1])
    of_root = control_socket(default_folders(True, {})[1])
    return of_root if not own.exists() and of_root.parent.exists() else own


def _milliseconds(left: float) -> int:
    return math.ceil(1000 * min(_POLL_INTERVAL, max(left, 0.0)))


def _check_still_running(path: Path) -> None:
    try:
        _check_listening(path)
    except LocalError as error:
        message = "smeg-node stopped before it answered"
        raise LocalError("daemon-stopped", message, "see its log, and start it again") from error


def _check_listening(path: Path) -> None:
    """Check that a daemon listens at this path and lets this user in. A plain connection shows it at once, but ZeroMQ
    would try for ever."""
    try:
        status = path.stat()
        if not stat.S_ISSOCK(status.st_mode):
            raise _not_running(f"{path} is not a socket")
        if os.geteuid() not in (0, status.st_uid) and status.st_uid != 0 and not is_open_to_own_group(status):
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
        raise _not_running(f"{path} does not exist") from None
    except ConnectionRefusedError:
        raise _not_running(f"{path} is left over from a process that died") from None
    except OSError as error:
        message = f"cannot reach {path}: {error.strerror}"
        raise LocalError("control-failed", message, "check the path") from error


def _not_running(why: str) -> LocalError:
    hint = "start it with `smeg-cli up`, or give the socket of a running one with --socket"
    return LocalError("daemon-not-running", f"smeg-node is not running: {why}", hint)


def _no_permission(path: Path) -> LocalError:
    hint = (
        "run this as the user that runs smeg-node, or as root; `smeg-cli service allow USER` lets a user see status "
        "and members without that"
    )
    return LocalError("no-permission", f"user {os.geteuid()} has no permission to use {path}", hint)
