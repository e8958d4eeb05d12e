"""The format of a gossip message, and the first check of every message from the network.

A message has three ZeroMQ frames: mesh id, channel and payload. HELLO and its answer are seen only by the transport,
and have an empty mesh id. A hello has no payload. Its answer contains the address from which the hello came. This file
does not know the sender of a message.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from functools import cache

from msgspec import Struct

from smeg.edges.system.sockets import parse_address
from smeg.errors import RemoteError
from smeg.messages import Channel

MAX_PAYLOAD_BYTES = 64 * 1024
MAX_FRAME = MAX_PAYLOAD_BYTES + 64
"""In bytes; the largest frame that libzmq lets in. CURVE's envelope of 33 bytes fits around a full payload (RFC
26/CurveZMQ)."""
MESSAGE_OVERHEAD = 3 * 48
"""Bytes that the three frames of a message take on the wire beside their contents, at least."""

HELLO = b"?"
HELLO_ANSWER = b"!"
JOIN = b"J"
DIAL_BACK = b"D"
"""The sender asks to be dialled, so the address from which it connects is needed."""
FROM_STRANGER = frozenset({JOIN})
"""The channels on which a key that is not a member may send."""
FROM_UNKNOWN_SERVER = frozenset({b"W", b"M", b"C"})
"""The channels on which a server that this node dialled may send before it is known as a member: the answer to a
request to join, and the greetings for a daemon that has given way to its twin."""

HELLO_FRAMES = [b"", HELLO, b""]

_KINDS = {channel.value: channel.name.lower() for channel in Channel}
_MESH = re.compile(rb"[a-z2-7]{1,64}")


class Frames(Struct, frozen=True):
    """A well-formed message. `mesh` is empty for HELLO and its answer only."""

    mesh: str
    channel: bytes
    payload: bytes


def hello_answer(peer: str) -> list[bytes]:
    """The answer to a hello that came from `peer`, an address as text. If that is not an address, the payload is
    empty."""
    address = parse_address(peer)
    return [b"", HELLO_ANSWER, address.packed if address is not None else b""]


def count_traffic(counts: Counter[str], direction: str, channel: bytes, size: int, messages: int = 1) -> None:
    """Count messages with `size` bytes each, in total and for their channel. `direction` is `in` or `out`."""
    for of_messages, of_bytes in _counter_names(direction, channel):
        counts[of_messages] += messages
        counts[of_bytes] += messages * size


@cache
def _counter_names(direction: str, channel: bytes) -> list[tuple[str, str]]:
    names = direction, f"{direction}:{_KINDS.get(channel, 'other')}"
    return [(f"messages-{name}", f"bytes-{name}") for name in names]


def parse(parts: Sequence[bytes]) -> Frames:
    """The message in `parts`, which do not include the routing id. Raises `RemoteError`, whose code is the reason to
    count."""
    if len(parts) != 3:
        raise RemoteError("wrong-parts", f"a message has 3 frames, not {len(parts)}")
    mesh, channel, payload = parts
    if len(channel) != 1:
        raise RemoteError("bad-channel", f"a channel is one byte, not {len(channel)}")
    if len(payload) > MAX_PAYLOAD_BYTES:
        raise RemoteError("too-large", f"the payload has {len(payload)} bytes, and the limit is {MAX_PAYLOAD_BYTES}")
    if channel in (HELLO, HELLO_ANSWER):
        if mesh or len(payload) not in ((0, 4, 16) if channel == HELLO_ANSWER else (0,)):
            raise RemoteError(
                "bad-hello", "a hello has no mesh id and no payload, and its answer has at most an address"
            )
    elif not _MESH.fullmatch(mesh):
        raise RemoteError("bad-mesh-id", "a mesh id has 1 to 64 characters of a-z and 2-7")
    return Frames(mesh.decode("ascii"), channel, payload)


def pack(mesh: str, channel: bytes, payload: bytes) -> list[bytes]:
    """The frames of a message from this node. Raises `RemoteError` if no receiver would accept them."""
    parts = [mesh.encode("ascii", "replace"), channel, payload]
    if not parse(parts).mesh:
        raise RemoteError("bad-channel", "only the transport itself uses this channel")
    return parts
