"""The control socket, on which users of this machine send requests to the daemon over `ipc://`.

Access is decided before a byte is read. The folder and the socket are private (`control_file.py`), and libzmq closes
every connection whose process (`SO_PEERCRED`, see unix(7)) runs as another user, except root. If the configuration
names a group, its members may pass through the folder and connect, too. Members of the group `VIEWERS` get
read-only access. If there is such a group, each request is judged by its sender instead (`callers.py`).

`ControlServer` is the daemon's end, and never waits. `control_client.py` has the other end, whose `call` is
offered here, too.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from socket import socket as UnixSocket
from typing import Any

import zmq

from smeg.commands.catalogue import READ_ONLY_COMMANDS
from smeg.compat.keywords import with_former_keyword
from smeg.control_protocol import (
    MAX_REQUEST,
    Command,
    decode_request,
    encode_reply,
)
from smeg.edges.serving.callers import caller_of_message
from smeg.edges.serving.control_client import call as call
from smeg.edges.serving.control_client import socket_address
from smeg.edges.serving.control_file import bound_control_socket
from smeg.edges.serving.control_group import (
    VIEWERS,
)
from smeg.errors import LocalError, Problem, RemoteError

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
        self._file = ExitStack()
        bound, (self._group, self._viewers) = self._file.enter_context(bound_control_socket(path, group, viewers))
        self._context = zmq.Context()
        self.dropped = 0
        """Answers that were dropped because the client had gone or did not read."""
        self.socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        """For polling only."""
        try:
            self._listen(bound, address)
        except BaseException:
            self.close()
            raise

    @property
    def _is_private(self) -> bool:
        """Whether no group may use the socket."""
        return self._group is None and self._viewers is None

    def _listen(self, bound: UnixSocket, address: str) -> None:
        self.socket.setsockopt(zmq.MAXMSGSIZE, MAX_REQUEST)
        self.socket.setsockopt(zmq.HANDSHAKE_IVL, _HANDSHAKE)
        self.socket.setsockopt(zmq.LINGER, _LINGER)
        self.socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
        try:
            # Each call adds one user to the filter. A filter for a group would only know the members that /etc/group
            # names.
            if self._is_private:
                for user in (os.geteuid(), 0):
                    self.socket.setsockopt(zmq.IPC_FILTER_UID, user)
        except zmq.ZMQError as error:
            message = "this libzmq cannot identify who connects to a local socket"
            raise LocalError("socket-unguarded", message, "install pyzmq from its official wheels") from error
        bound.setblocking(False)
        bound.listen()
        self.socket.setsockopt(zmq.USE_FD, bound.detach())
        self.socket.bind(address)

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
                if read_only and command.name not in READ_ONLY_COMMANDS:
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
        self._file.close()
