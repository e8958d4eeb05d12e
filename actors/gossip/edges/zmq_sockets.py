"""Creates the ZeroMQ socket that accepts gossip connections."""

import zmq

from actors.gossip.edges.limits import Limits
from smeg.model.host_setup.kernel_routing import GOSSIP_DSCP

_BACKLOG = 256
INBOUND_KEEPALIVE_FACTOR = 1.25  # The server side waits longer, because one side's probes suffice.


def make_server(context: zmq.Context[zmq.Socket[bytes]], limits: Limits) -> zmq.Socket[bytes]:
    """An unbound STREAM socket. It delivers the bytes of its connections without parsing them."""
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
