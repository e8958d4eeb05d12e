"""Copies between TCP sockets, and forwards half-closes and resets.

`go/splice.go` does the same for the connections into a mesh.
"""

import errno
import os
import socket
import struct
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from select import POLLHUP, POLLIN, POLLOUT, poll
from threading import Event

from smeg.edges.system.sockets import closed_on_error

CHUNK_BYTES = 65536
_KEEPALIVE_SECONDS = 15  # Go sets the same on the sockets that the helper gets.
_PAIR_SECONDS = 5.0


def reset_at_close(connection: socket.socket) -> None:
    """Linger for 0 seconds, so that `close` sends a TCP reset."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def prepare_for_copying(connection: socket.socket) -> None:
    """There is no timeout. Keepalives tell a program that has gone from one that has only half-closed."""
    connection.settimeout(None)
    if connection.family != socket.AF_UNIX:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_SECONDS)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)


def tcp_pair() -> tuple[socket.socket, socket.socket]:
    """A socket pair on loopback, because Unix sockets have no reset. Raises `OSError`."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.settimeout(_PAIR_SECONDS)
        near = socket.create_connection(listening.getsockname(), _PAIR_SECONDS)
        with closed_on_error(near):
            far, address = listening.accept()
            if address != near.getsockname():
                far.close()
                raise OSError(errno.EADDRINUSE, "Another program has connected to a socket pair")
    return near, far


def receive(connection: socket.socket, half_closed: Event) -> bytes:
    """For a socket on which another thread sends. The kernel reports a reset only once, perhaps to that thread."""
    data = connection.recv(CHUNK_BYTES)
    if not data:
        # An empty send tells a reset from an orderly end, unless this side has shut down its own sending.
        try:
            connection.send(b"")
        except BrokenPipeError:
            if not half_closed.is_set():
                raise OSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET)) from None
    return data


def wait_for_events(wanted: Mapping[socket.socket, int]) -> dict[socket.socket, int]:
    """`POLLHUP` is reported even if it is not wanted."""
    poller = poll()
    for connection, mask in wanted.items():
        poller.register(connection, mask)
    events = dict(poller.poll())
    return {connection: events.get(connection.fileno(), 0) for connection in wanted}


@dataclass
class _Flow:
    """One direction of a copy. `pending` has been read from `source`, but not yet sent to `target`."""

    source: socket.socket
    target: socket.socket
    pending: bytes = b""
    has_ended: bool = False

    def advance(self) -> None:
        with suppress(BlockingIOError):
            self.pending = self.pending or self.source.recv(CHUNK_BYTES)
            if self.pending:
                sent = self.target.send(self.pending)
                self.pending = self.pending[sent:]
            else:
                self.target.shutdown(socket.SHUT_WR)
                self.has_ended = True

    def drain(self) -> None:
        """Forward the data that has arrived before an error, such as an early answer to an upload."""
        with suppress(OSError):
            while data := self.pending or self.source.recv(CHUNK_BYTES):
                sent = self.target.send(data)
                self.pending = data[sent:]


def _wanted_events(flows: list[_Flow]) -> dict[socket.socket, int]:
    """A flow waits to write while it has pending data, and otherwise to read. Its target is always polled."""
    wanted = {flow.target: POLLOUT if flow.pending else 0 for flow in flows}
    for flow in flows:
        if not flow.pending:
            wanted[flow.source] = wanted.get(flow.source, 0) | POLLIN
    return wanted


def copy_both_ways(one: socket.socket, other: socket.socket) -> None:
    """After an error, closing either socket sends a reset, so that a truncated stream does not look complete."""
    flows = _Flow(one, other), _Flow(other, one)
    for each in (one, other):
        prepare_for_copying(each)
        each.setblocking(False)

    try:
        while running := [flow for flow in flows if not flow.has_ended]:
            events = wait_for_events(_wanted_events(running))
            for flow in running:
                flow.advance()
            if any(events[flow.target] & POLLHUP for flow in running):
                if len(running) == 1:
                    return  # A side has gone after its half-close. Its data is still delivered.
                raise ConnectionResetError
    except OSError:
        for flow in flows:
            flow.drain()
            reset_at_close(flow.target)
