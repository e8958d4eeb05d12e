"""Gossip payloads as bytes: a letter for the kind of message, then items that begin with their lengths.

`PayloadKind` explains the items of each kind. Everything that cannot be parsed raises `RemoteError`.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from enum import Enum, unique

from smeg.errors import RemoteError

MAX_PAYLOAD = 60_000
"""In bytes. Together with its headers, this fits into a frame of 64 KiB."""
MAX_ITEMS = 4096
_LENGTH = struct.Struct(">H")


@unique
class PayloadKind(bytes, Enum):
    """The kind of a payload."""

    DOCUMENTS = b"D"
    """Signed documents, each after the certificates of its issuers."""
    FULL_STATE = b"S"
    """All documents of the sender, for a node with an empty replica. They are not passed on."""
    STATE_PART = b"s"
    """The same, but the first item says which part of the state this is: see `membership.first_state.Part`."""
    TAKEN_HOST_NUMBERS = b"n"
    """Comes before a state of several parts. One item has the IPv4 numbers that nodes have published, 2 bytes each."""
    ROOT_DIGEST = b"R"
    """The digest of the sender's whole replica, 8 bytes. It begins a repair."""
    RANGE_DIGESTS = b"P"
    """For each of some ranges of node keys: its hexadecimal prefix, and the digests of its sixteen parts."""
    KEY_DIGESTS = b"L"
    """For each of some ranges of node keys: its hexadecimal prefix, then the beginning of each key in it, with its
    digest."""
    GET_WITH_CERTIFICATES = b"N"
    """Node keys or their beginnings. Asks for all documents of these nodes, with their certificates."""
    GET_DOCUMENTS = b"W"
    """Node keys or their beginnings. Asks for all documents of these nodes, without certificates."""
    GET_OTHER_DOCUMENTS = b"H"
    """The key of a node, then the names of its annexes that the sender has. Asks for the node's other documents,
    without certificates. If the receiver lacks any of these annexes, it answers with `GET_OTHER_ANNEXES`."""
    GET_OTHER_ANNEXES = b"K"
    """The key of a node, then the names of its annexes that the sender has. Asks for the node's other annexes."""
    CLOCK = b"U"
    """The time at the sender: seconds since 1970, 8 bytes. See `Since.CLOCK`."""
    JOIN_REQUEST = b"A"
    """From a joining node: the certificates of the admin, of the invite and of the node, and a proof that it holds
    the WireGuard key."""
    CREDENTIAL_REQUEST = b"a"
    """From a joining node, to a peer that is not in its token: the certificates of the admin and of the invite, and a
    signature by the invite's key."""
    CREDENTIAL = b"y"
    """The answer: the sender's certificates, each after those of its issuers. An empty item follows the last one."""
    INTRODUCTION = b"I"
    """From a joining node or a forgotten member: the digest of its replica, then its own documents."""
    ADMITTED = b"Y"
    """To a joining node: certificates. The last one is its countersignature."""
    REFUSED = b"X"
    """To a joining node: code, message and hint of the problem."""
    REFRESH = b"E"
    """The newest epoch and the tag of the list of members, then answers: see `liveness.refresh`."""
    BEAT = b"B"
    """A heartbeat. It does not consist of items: see `liveness.beat`."""
    UDP_HEARTBEAT_OFFER = b"F"
    """A number and a key, 4 and 16 bytes. The sender accepts heartbeats as datagrams that are sealed with them."""
    UDP_HEARTBEAT_ACK = b"M"
    """The counter of such a datagram, 4 bytes. It has arrived, so heartbeats need not be sent over the connection."""
    UDP_HEARTBEAT_SHORT = b"f"
    """No items. Such datagrams may leave out heartbeats that have not changed."""
    MISSED = b"Q"
    """To the other observers of a member: its key, and the milliseconds for which it has been silent."""
    SUSPECT = b"C"
    """The key of a member that the sender suspects, and the state that it suspects."""
    STATE_UPDATES = b"V"
    """Reports that members are dead or alive: see `liveness.member_states.StateUpdate`."""
    PRUNED_EPHEMERALS = b"d"
    """The ephemeral members that the sender has pruned, and for how long. Without items, it asks for that list."""
    PATH_MESSAGE = b"T"
    """An agreement about the path between two members: see `paths.path_messages`."""
    DIAL_BACK_REQUEST = b"O"
    """To a peer: a request to dial the sender. It has a number, and a secret key with which the sender's WireGuard
    expects a handshake."""
    DIAL_BACK_RESULT = b"J"
    """The answer to `DIAL_BACK_REQUEST`: its number, then three octets that say whether TCP got through, whether UDP
    did, and whether it came from outside. They are missing if the peer could not try. With `Since.PINGS` there is a
    fourth octet: whether a ping through the mesh was answered."""
    TUNNEL_PACKETS = b"G"
    """A number of 4 bytes, then WireGuard packets for the receiver's interface."""
    TUNNEL_PACKETS_ACK = b"Z"
    """The number of the latest `TUNNEL_PACKETS` that has arrived."""
    DUPLICATE_HELLO = b"m"
    """A greeting for other daemons with the sender's keys: see `local.twin_greetings`. See `Since.TWINS`."""
    DUPLICATE_HELLO_FORWARDED = b"r"
    """Such a greeting. It is sent over every connection that has proved the key from which it came."""
    PING = b"?"
    PONG = b"!"


def pack(kind: PayloadKind, items: Iterable[bytes]) -> bytes:
    """Make one payload. The caller has to make sure that the items fit into it (`chunks`)."""
    parts = [kind.value]
    for item in items:
        parts += (_LENGTH.pack(len(item)), item)
    return b"".join(parts)


def chunks(kind: PayloadKind, items: Iterable[bytes]) -> Iterator[bytes]:
    """Make as many payloads as the items need. None is larger than `MAX_PAYLOAD`."""
    waiting: list[bytes] = []
    size = 1
    for item in items:
        if waiting and (size + len(item) + 2 > MAX_PAYLOAD or len(waiting) == MAX_ITEMS):
            yield pack(kind, waiting)
            waiting, size = [], 1
        waiting.append(item)
        size += len(item) + 2
    if waiting:
        yield pack(kind, waiting)


def unpack(payload: bytes) -> tuple[PayloadKind, list[bytes]]:
    """Inverse of `pack`. Raises `RemoteError`."""
    try:
        kind = PayloadKind(payload[:1])
    except ValueError as error:
        raise RemoteError("malformed", f"the gossip message has the unknown kind {payload[:1]!r}") from error
    items: list[bytes] = []
    at = 1
    while at < len(payload):
        end = at + 2
        if end > len(payload) or len(items) == MAX_ITEMS:
            raise RemoteError("malformed", "the gossip message ends inside an item, or has too many")
        end += _LENGTH.unpack_from(payload, at)[0]
        if end > len(payload):
            raise RemoteError("malformed", "the gossip message ends inside an item")
        items.append(payload[at + 2 : end])
        at = end
    return kind, items


def expect(items: list[bytes], *sizes: int | None) -> list[bytes]:
    """The items, after a check of their number and of their sizes in bytes (None for any size). Raises
    `RemoteError`."""
    if len(items) != len(sizes) or any(
        size is not None and len(item) != size for item, size in zip(items, sizes, strict=True)
    ):
        raise RemoteError("malformed", "the gossip message has the wrong number or sizes of items")
    return items
