"""Packs and validates the framing of gossip messages: three ZeroMQ frames with mesh id, channel and payload.

The hello that opens a connection and its answer are internal to the transport, and have an empty mesh id. A hello has
no payload. The answer contains the source address of the hello.
"""

import re
from collections import Counter
from collections.abc import Sequence
from functools import cache

from msgspec import Struct

from smeg.edges.system.sockets import parse_address
from smeg.errors import RemoteError
from smeg.messages import Channel

MAX_PAYLOAD_BYTES = 64 * 1024

HELLO = b"?"
HELLO_ANSWER = b"!"
JOIN = Channel.JOIN.value
DIAL_BACK = Channel.DIAL_BACK.value
"""Requests for a reachability test. The transport attaches their source address."""
JOIN_REQUEST_CHANNELS = frozenset({JOIN})
"""The channels on which a key that is not a member may send."""
JOIN_REPLY_CHANNELS = frozenset({Channel.WELCOME.value, Channel.MEMBERSHIP.value, Channel.TWINS.value})
"""The channels on which a dialled server may send before it is known as a member: the replies to a join request, and
the checks for a duplicate identity (`TWINS`)."""

HELLO_FRAMES = [b"", HELLO, b""]

_CHANNEL_NAMES = {channel.value: channel.name.lower() for channel in Channel}
_MESH_ID = re.compile(rb"[a-z2-7]{1,64}")


class Frames(Struct, frozen=True):
    """A well-formed message. `mesh` is empty for HELLO and its answer only."""

    mesh: str
    channel: bytes
    payload: bytes


def hello_answer(peer: str) -> list[bytes]:
    """The answer to a hello from the address `peer`. The payload is empty if `peer` is not an IP address."""
    address = parse_address(peer)
    return [b"", HELLO_ANSWER, address.packed if address is not None else b""]


def count_traffic(counts: Counter[str], direction: str, channel: bytes, size: int, messages: int = 1) -> None:
    """Count messages with `size` bytes each, in total and for their channel. `direction` is `in` or `out`."""
    for message_counter, byte_counter in _counter_names(direction, channel):
        counts[message_counter] += messages
        counts[byte_counter] += messages * size


@cache
def _counter_names(direction: str, channel: bytes) -> list[tuple[str, str]]:
    names = direction, f"{direction}:{_CHANNEL_NAMES.get(channel, 'other')}"
    return [(f"messages-{name}", f"bytes-{name}") for name in names]


def parse(parts: Sequence[bytes]) -> Frames:
    """Validate the frames after the routing id. Raises `RemoteError`, whose code names the drop counter."""
    if len(parts) != 3:
        raise RemoteError("wrong-parts", f"a message has 3 frames, not {len(parts)}")
    mesh, channel, payload = parts
    if len(channel) != 1:
        raise RemoteError("bad-channel", f"a channel is one byte, not {len(channel)}")
    if len(payload) > MAX_PAYLOAD_BYTES:
        raise RemoteError("too-large", f"the payload has {len(payload)} bytes, and the limit is {MAX_PAYLOAD_BYTES}")
    if channel in (HELLO, HELLO_ANSWER):
        has_address = channel == HELLO_ANSWER and len(payload) in (4, 16)
        if mesh or (payload and not has_address):
            message = "a hello has no mesh id and no payload, and its answer has at most an address"
            raise RemoteError("bad-hello", message)
    elif not _MESH_ID.fullmatch(mesh):
        raise RemoteError("bad-mesh-id", "a mesh id has 1 to 64 characters of a-z and 2-7")
    return Frames(mesh.decode("ascii"), channel, payload)


def pack(mesh: str, channel: bytes, payload: bytes) -> list[bytes]:
    """The frames of a message from this node. Raises `RemoteError` if no receiver would accept them."""
    parts = [mesh.encode("ascii", "replace"), channel, payload]
    if not parse(parts).mesh:
        raise RemoteError("bad-channel", "only the transport itself uses this channel")
    return parts
