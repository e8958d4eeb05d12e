"""The control socket, on which users of this machine send requests to the daemon over `ipc://`.

Access is decided before a byte is read. The folder and the socket belong to the daemon's user alone, and libzmq closes
every connection whose process (`SO_PEERCRED`, see unix(7)) runs as another user, except root. If the configuration
names a group, its members may pass through the folder and connect, too. Members of the group `VIEWERS` get
read-only access. If there is such a group, each request is judged by its sender instead (`callers.py`).

`ControlServer` is the daemon's end, and never waits. `control_client.py` has the other end, whose `call` is
offered here, too.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import zmq

from smeg.commands.catalogue import VIEWING
from smeg.edges.disk.keyfiles import private_folder
from smeg.edges.disk.lock import StateLock
from smeg.edges.serving.callers import caller_of_message
from smeg.edges.serving.control_client import call as call
from smeg.edges.serving.control_client import socket_address
from smeg.edges.serving.control_group import (
    VIEWERS,
    close_to_groups,
    default_group,
    find_group,
    give_to_group,
    let_group_connect,
    let_group_enter,
    open_to_group,
)
from smeg.errors import LocalError, Problem, RemoteError
from smeg.former_keywords import with_former_keyword
from smeg.requests import (
    MAX_REQUEST,
    Command,
    decode_request,
    encode_reply,
)

_LINGER = 250
"""Milliseconds that `close` may wait until answers have been delivered."""
_HANDSHAKE = 3000
"""Milliseconds after which a connection that sends nothing is closed."""


class ControlServer:
    """Listens from construction to `close`. Belongs to one thread, like every ZeroMQ socket.

    Raises `LocalError`: `already-running` if another daemon holds the folder, `folder-exposed` if others can get into
    it, `no-such-group`, `socket-path-too-long`, `socket-path-unusable`, `socket-unguarded`, `store-failed`.
    """

    def __init__(self, path: Path, group: str = "", viewers: str = VIEWERS) -> None:
        """`group` is the name of a group whose members may send requests, too. If it is empty, the group is `smeg-api`,
        if this host has it. The members of the group `viewers` get read-only access."""
        address = socket_address(path)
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
                read_only = self._is_read_only(head)
                match frames:
                    case [b"", data]:
                        command = decode_request(data)
                    case _:
                        raise RemoteError("bad-request", "a request must be one frame after an empty one")
                if read_only and command.name not in VIEWING:
                    message = "this user has read-only access to smeg-node"
                    raise RemoteError("no-permission", message, "run this as root, for example with sudo")
                return client, command
            except RemoteError as error:
                self.reply(client, error.problem)

    def _is_read_only(self, head: zmq.Frame) -> bool:
        """Whether the sender of a message has read-only access. Raises `RemoteError` if it has none."""
        if self._is_private:
            return False
        caller = caller_of_message(head)
        if caller is None:
            raise RemoteError("no-permission", "libzmq does not say which user has sent this request")
        # Without viewers, the file permissions let in only those that have full access.
        if caller.is_in(self._group, if_unknown=self._viewers is None):
            return False
        if not caller.is_in(self._viewers):
            raise RemoteError("no-permission", "this process is not in a group that may use the socket")
        return True

    @with_former_keyword("asker", "client")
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
