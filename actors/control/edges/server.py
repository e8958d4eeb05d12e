"""Serves the daemon's control socket, a ZeroMQ ROUTER on `ipc://`, without blocking. `control_client.py` is the client.

File permissions decide who can connect (`control_file.py`). Peer credentials are checked too, in one of two ways:

- If no group has access, libzmq closes the connections of all users except root and the daemon's own.
- Otherwise each request is authorised by its sender (`callers.py`): the control group has full access, and the group
  `VIEWERS` may run only read-only commands. Viewers that `OPERATORS` lists may also switch the exit node.
"""

import ctypes
import os
import select
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from socket import socket as UnixSocket
from typing import Any

import zmq

from actors.control.edges.connection_limit import ConnectionLimit
from smeg.commands.catalogue import READ_ONLY_COMMANDS, find
from smeg.commands.protocol import MAX_REQUEST, Command, decode_request, encode_reply
from smeg.edges.control import call as call  # The documented Python API imports it from here.
from smeg.edges.control import socket_address
from smeg.edges.control_socket.callers import Caller, caller_of_message
from smeg.edges.control_socket.control_file import bound_control_socket
from smeg.edges.control_socket.control_group import OPERATORS, VIEWERS
from smeg.edges.system.accounts import listed_name
from smeg.errors import LocalError, Problem, RemoteError, suppress_codes
from smeg.util.replacing import replace

_LINGER_MS = 250
"""How long `close` may wait for queued replies."""
_HANDSHAKE_TIMEOUT_MS = 3000
_MAX_REFUSALS = 256
"""Requests that one call of `receive` refuses, so that a flood cannot hold up the caller."""


class ControlServer:
    """Listens from construction until `close`. Not thread-safe.

    Raises `LocalError`: `already-running` if another daemon has locked the folder, `folder-exposed` if other users can
    access it, `no-such-group`, `socket-path-too-long`, `socket-path-unusable`, `socket-unguarded`, `store-failed`.
    """

    def __init__(self, path: Path, group: str = "", viewers: str = VIEWERS) -> None:
        """`group` names the control group (default: `smeg-api`, if it exists), and `viewers` the read-only group."""
        address = socket_address(path)
        self._socket_file = ExitStack()
        bound, groups = self._socket_file.enter_context(bound_control_socket(path, group, viewers))
        self._group_names = group, viewers
        self._group, self._viewers = groups
        self._context = zmq.Context()
        self.dropped = 0
        """Replies that were dropped because the client had disconnected or was not reading."""
        self.is_drained = True
        """Whether the last `receive` has found nothing more to do. If not, the descriptor may stay silent."""
        _seed_routing_ids()
        self.socket: zmq.Socket[bytes] = self._context.socket(zmq.ROUTER)
        """For polling only."""
        self._limit: ConnectionLimit | None = None
        try:
            self._poller = self._socket_file.enter_context(select.epoll())
            self._poller.register(self.socket.fileno(), select.EPOLLIN)
            if not self._is_private:
                self._limit = ConnectionLimit(self.socket)
                self._poller.register(self._limit.descriptor, select.EPOLLIN)
            self._listen(bound, address)
        except BaseException:
            self.close()
            raise

    def listen_also(self, path: Path) -> None:
        """Raises `LocalError`, like the constructor."""
        address = socket_address(path)
        bound, _ = self._socket_file.enter_context(bound_control_socket(path, *self._group_names))
        self._listen(bound, address)

    @property
    def _is_private(self) -> bool:
        return self._group is None and self._viewers is None

    def _listen(self, bound: UnixSocket, address: str) -> None:
        self.socket.setsockopt(zmq.MAXMSGSIZE, MAX_REQUEST)
        self.socket.setsockopt(zmq.RCVHWM, 0)  # With a limit, libzmq is not safe against its clients.
        self.socket.setsockopt(zmq.HANDSHAKE_IVL, _HANDSHAKE_TIMEOUT_MS)
        self.socket.setsockopt(zmq.LINGER, _LINGER_MS)
        self.socket.setsockopt(zmq.ROUTER_MANDATORY, 1)
        try:
            # Each call adds one user. IPC_FILTER_GID is unsuitable for groups: it knows only members in /etc/group.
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
        """Edge-triggered, and `reply` may consume the edge. After a `reply`, call `receive` until `is_drained`."""
        return self._poller.fileno()

    def receive(self) -> tuple[bytes, Command] | None:
        """The next (client routing id, command), or None. Malformed and unauthorised requests are refused here."""
        has_read_events = self._limit is None or self._limit.enforce()
        self.is_drained = False
        for _ in range(_MAX_REFUSALS):
            try:
                routing_frame, *other_frames = self.socket.recv_multipart(zmq.NOBLOCK, copy=False)
            except zmq.Again:
                self.is_drained = has_read_events
                return None
            client = routing_frame.bytes
            frames = [frame.bytes for frame in other_frames]
            try:
                viewer = self._authorise(routing_frame)
                match frames:
                    case [b"", data]:
                        command = decode_request(data)
                    case _:
                        raise RemoteError("bad-request", "a request must be one frame after an empty one")
                if viewer is not None and command.name not in READ_ONLY_COMMANDS:
                    command = _as_operator(command, viewer)
                return client, command
            except RemoteError as error:
                self.reply(client, error.problem)
        return None

    def _authorise(self, routing_frame: zmq.Frame) -> Caller | None:
        """The sender if it is a viewer, or None if it has full access. Raises `RemoteError` if it has no access."""
        if self._is_private:
            return None
        caller = caller_of_message(routing_frame)
        if caller is None:
            raise RemoteError("no-permission", "libzmq does not say which user has sent this request")
        # Without a viewers group, file permissions admit only callers with full access.
        if caller.is_authorised(self._group, if_unknown=self._viewers is None):
            return None
        if not caller.is_authorised(self._viewers):
            raise RemoteError("no-permission", "this process is not in a group that may use the socket")
        return caller

    def reply(self, client: bytes, answer: Mapping[str, Any] | Problem) -> None:
        """Send a result or a problem. If the result cannot be encoded, the client gets that error instead."""
        try:
            data = encode_reply(answer)
        except LocalError as error:
            data = encode_reply(error.problem)
        try:
            self.socket.send_multipart([client, b"", data], zmq.NOBLOCK)
        except zmq.ZMQError:
            self.dropped += 1

    def close(self) -> None:
        """Stop listening, and remove the socket file and the lock file. Idempotent."""
        if self._context.closed:
            return
        if self._limit is not None:
            self.socket.disable_monitor()
            self._limit.close()
        self.socket.close()
        # This waits until libzmq has released the path.
        self._context.term()
        self._socket_file.close()


def _as_operator(command: Command, viewer: Caller) -> Command:
    """Mark a viewer's command, so that the limits of operators apply. Raises `RemoteError` if it may not run at all."""
    is_for_operators = False
    with suppress_codes("unknown-command"):
        is_for_operators = find(command.name, command.arguments).access == "operators"
    hint = "run this as root, for example with sudo"
    if not is_for_operators:
        raise RemoteError("no-permission", "only root and the control group may run this command", hint)

    operator = listed_name(viewer.user, OPERATORS)
    if not operator:
        hint += "; `smeg-cli service allow USER --operator` lets a user switch the exit node without sudo"
        raise RemoteError("no-permission", "this user has read-only access to smeg-node", hint)
    return replace(command, operator=operator)


def _seed_routing_ids() -> None:
    """Seed the C library's `rand`, from which the next ROUTER takes the first number of its routing ids.

    libzmq does not seed it, so every process would count from the same number. A client could then claim the next
    number as its own routing id, and libzmq would abort this process at the next connection.
    """
    ctypes.CDLL(None).srand(ctypes.c_uint(int.from_bytes(os.urandom(4), "little")))
