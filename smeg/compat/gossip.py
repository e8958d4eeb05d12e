"""Keeps the names of the gossip transport of 1.6.0 that do not depend on libzmq's CURVE sockets."""

from __future__ import annotations

import socket
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.gossip.descriptors import _wrap_descriptor, remote_address, source_of
from smeg.edges.gossip.dialler import Dialler
from smeg.edges.gossip.frames import MAX_PAYLOAD_BYTES
from smeg.edges.gossip.transport import Transport

MAX_FRAME = MAX_PAYLOAD_BYTES + 64
MESSAGE_OVERHEAD = 3 * 48
HEARTBEAT_BYTES = 72
"""Including the IP and UDP headers."""


def source(descriptor: int) -> str:
    return source_of(remote_address(descriptor))


def set_user_timeout(descriptor: int, seconds: float) -> None:
    """Does nothing if the connection is closed."""
    with suppress(OSError), _wrap_descriptor(descriptor) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, round(seconds * 1000))


def is_connected_to(self: Dialler | Transport, endpoint: Endpoint) -> bool:
    """`smeg/moved.txt` installs this as a method of both classes. Hence the `self`."""
    dialler = self if isinstance(self, Dialler) else self._dialler
    targets = dialler._targets.values()
    return any(target.established and target.established.endpoint == endpoint for target in targets)
