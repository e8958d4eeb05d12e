"""Reads ZeroMQ's socket monitors, which report the connections of a socket."""

import struct
from collections.abc import Iterator

import zmq
from msgspec import Struct

_READABLE = int(zmq.POLLIN)
NO_WAIT = int(zmq.NOBLOCK)


def readable(socket: zmq.Socket[bytes]) -> bool:
    """Whether a message can be received now. This is cheaper than a failing `recv`."""
    return bool(int(socket.getsockopt(zmq.EVENTS)) & _READABLE)


class MonitorEvent(Struct, frozen=True):
    kind: int
    value: int
    """A descriptor, an errno or a status, as `zmq_socket_monitor` says for the event."""
    endpoint: str


def open_monitor(
    context: zmq.Context[zmq.Socket[bytes]], socket: zmq.Socket[bytes], name: str, events: int
) -> zmq.Socket[bytes]:
    """The monitor has no high-water mark: a full queue would block libzmq's I/O thread, and with it every `close`."""
    address = f"inproc://monitor-{name}"
    socket.monitor(address, events)
    monitor = context.socket(zmq.PAIR)
    monitor.linger = 0
    monitor.setsockopt(zmq.RCVHWM, 0)
    monitor.connect(address)
    return monitor


def monitor_events(monitor: zmq.Socket[bytes], limit: int) -> Iterator[MonitorEvent]:
    for _ in range(limit):
        if not readable(monitor):
            return
        head, endpoint = monitor.recv_multipart(NO_WAIT)
        event, value = struct.unpack("=HI", head)
        yield MonitorEvent(event, value, endpoint.decode("ascii", "replace"))
