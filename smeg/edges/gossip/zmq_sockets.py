"""Creates the ZeroMQ socket that accepts gossip connections, and reads socket monitors."""

from __future__ import annotations

import struct
from collections.abc import Iterator

import zmq
from msgspec import Struct

from smeg.edges.gossip.limits import Limits
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP

_BACKLOG = 256
INBOUND_KEEPALIVE_FACTOR = 1.25  # The server side waits longer, because one side's probes suffice.
_READABLE = int(zmq.POLLIN)
NO_WAIT = int(zmq.NOBLOCK)


def make_server(context: zmq.Context[zmq.Socket[bytes]], limits: Limits) -> zmq.Socket[bytes]:
    """An unbound STREAM socket. It passes on the bytes of its connections without parsing them."""
    socket = context.socket(zmq.STREAM)
    socket.setsockopt(zmq.LINGER, 0)
    socket.setsockopt(zmq.SNDHWM, limits.send_queue)
    socket.setsockopt(zmq.RCVHWM, limits.receive_queue)
    socket.setsockopt(zmq.BACKLOG, _BACKLOG)
    socket.setsockopt(zmq.TOS, GOSSIP_DSCP << 2)  # The code point is in the upper six bits.
    socket.setsockopt(zmq.TCP_KEEPALIVE, 1)
    socket.setsockopt(zmq.TCP_KEEPALIVE_IDLE, round(INBOUND_KEEPALIVE_FACTOR * limits.keepalive))
    socket.setsockopt(zmq.TCP_KEEPALIVE_INTVL, max(1, round(limits.keepalive_interval)))
    socket.setsockopt(zmq.TCP_MAXRT, milliseconds(limits.first_user_timeout))
    return socket


def milliseconds(seconds: float) -> int:
    return round(seconds * 1000)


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
