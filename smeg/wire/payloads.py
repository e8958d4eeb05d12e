"""Encodes and parses gossip payloads: one byte for the `PayloadKind`, then items with 16-bit length prefixes.

`PayloadKind` documents the items of each kind. Malformed input raises `RemoteError`.
"""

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
    """The first byte of a payload. "Documents" are the signed entries of the membership CRDT."""

    DOCUMENTS = b"D"
    """Signed documents, each after the certificates of its issuers."""
    STATE_PART = b"s"
    """A chunk of all documents of the sender, for a node with an empty replica. The first item identifies the chunk.
    The receiver does not forward them."""
    TAKEN_HOST_NUMBERS = b"n"
    """Precedes a chunked state transfer. One item: the host parts of all published IPv4 addresses, 2 bytes each."""
    ROOT_DIGEST = b"R"
    """The root of the sender's Merkle tree, 8 bytes. It begins a round of anti-entropy."""
    RANGE_DIGESTS = b"P"
    """Inner nodes of the Merkle tree. For each: its hexadecimal key prefix, and the digests of its 16 children."""
    KEY_DIGESTS = b"L"
    """Leaves of the Merkle tree. For each: its hexadecimal prefix, then its truncated node keys with their digests."""
    GET_WITH_CERTIFICATES = b"N"
    """Node keys or key prefixes. Requests all documents of these nodes, with their certificates."""
    GET_DOCUMENTS = b"W"
    """Node keys or key prefixes. Requests all documents of these nodes, without certificates."""
    GET_OTHER_DOCUMENTS = b"H"
    """The key of a node, then the names of its annexes that the sender has. Asks for the node's other documents,
    without certificates. If the receiver lacks any of these annexes, it answers with `GET_OTHER_ANNEXES`."""
    GET_OTHER_ANNEXES = b"K"
    """The key of a node, then the names of its annexes that the sender has. Asks for the node's other annexes."""
    CLOCK = b"U"
    """The sender's Unix time in seconds, 8 bytes."""
    JOIN_REQUEST = b"A"
    """The certificates of the admin, the invite and the joining node, and a proof that it holds its WireGuard key."""
    CREDENTIAL_REQUEST = b"a"
    """A joining node asks a peer that its invitation token does not list to prove its membership. Items: the
    certificates of the admin and of the invite, and a signature by the invite's key."""
    CREDENTIAL = b"y"
    """The response: the sender's certificate chain, issuers first, terminated by an empty item."""
    INTRODUCTION = b"I"
    """From a node whose record the receiver may lack: the digest of its replica, then its own documents."""
    ADMITTED = b"Y"
    """To a joining node: certificates. The last one is the countersignature that admits it."""
    REFUSED = b"X"
    """To a joining node: code, message and hint of the problem."""
    REFRESH = b"E"
    """The newest epoch (the round of the roll call) and a hash of the member list, then the members' acknowledgements:
    see `actors/heartbeat/roll_call.py`."""
    BEAT = b"B"
    """A heartbeat. Its body is a fixed struct instead of items."""
    UDP_HEARTBEAT_OFFER = b"F"
    """A key id (4 bytes) and a MAC key (16 bytes), with which the sender accepts heartbeats by UDP."""
    UDP_HEARTBEAT_ACK = b"M"
    """The counter of a received UDP heartbeat, 4 bytes. Heartbeats then need not go over TCP."""
    UDP_HEARTBEAT_SHORT = b"f"
    """No items. The sender accepts UDP heartbeats that omit an unchanged body."""
    MISSED = b"Q"
    """To the other nodes that monitor a member: its key, and the milliseconds for which it has been silent."""
    SUSPECT = b"C"
    """The key of a member that the sender suspects, and the liveness state to which the suspicion refers."""
    STATE_UPDATES = b"V"
    """Reports that members are dead or alive: see `StateUpdate` in `actors/heartbeat/member_states.py`."""
    PRUNED_EPHEMERALS = b"d"
    """The ephemeral members that the sender has pruned, and for how long. Without items, a request for that list."""
    PATH_MESSAGE = b"T"
    """One step of the path negotiation between two members: see `actors/paths/path_messages.py`."""
    DIAL_BACK_REQUEST = b"O"
    """Asks a peer to test the sender's reachability. Items: a request id, and a temporary private key from which the
    sender's WireGuard expects a handshake."""
    DIAL_BACK_RESULT = b"J"
    """The response: the request id, then three octets that say whether TCP got through, whether UDP did, and whether
    the test came from another network. They are missing if the peer could not try. A fourth octet may follow:
    whether a ping through the mesh was answered."""
    TUNNEL_PACKETS = b"G"
    """WireGuard over TCP: a sequence number of 4 bytes, then packets for the receiver's interface."""
    TUNNEL_PACKETS_ACK = b"Z"
    """The number of the latest `TUNNEL_PACKETS` that has arrived."""
    DUPLICATE_HELLO = b"m"
    """Duplicate identity detection: a hello that the receiver is to forward to all daemons with the sender's keys."""
    DUPLICATE_HELLO_FORWARDED = b"r"
    """That hello, forwarded over every connection that has authenticated with the original sender's key."""
    DEVICE_REQUEST = b"q"
    """From an admin to a peer: a request id, a nonce (at first empty), the request, the admin's key and a signature."""
    DEVICE_CHALLENGE = b"c"
    """The request id, and the nonce with which to repeat that request."""
    DEVICE_RESPONSE = b"p"
    """The request id, and the response."""
    DEVICE_QUERY = b"e"
    """From a device's spare to its first peer: an id, the device's IPv6 address, `t` or `u` for TCP or UDP, a query."""
    DEVICE_ANSWER = b"w"
    """That id, and the DNS answer."""
    PING = b"?"
    PONG = b"!"


def pack(kind: PayloadKind, items: Iterable[bytes]) -> bytes:
    """Encode one payload. The caller must ensure that the items fit, or use `chunks`."""
    parts = [kind.value]
    for item in items:
        parts += (_LENGTH.pack(len(item)), item)
    return b"".join(parts)


def chunks(kind: PayloadKind, items: Iterable[bytes]) -> Iterator[bytes]:
    """Encode the items as payloads of at most `MAX_PAYLOAD` bytes each."""
    batch: list[bytes] = []
    size = 1
    for item in items:
        if batch and (size + _LENGTH.size + len(item) > MAX_PAYLOAD or len(batch) == MAX_ITEMS):
            yield pack(kind, batch)
            batch = []
            size = 1
        batch.append(item)
        size += _LENGTH.size + len(item)
    if batch:
        yield pack(kind, batch)


def unpack(payload: bytes) -> tuple[PayloadKind, list[bytes]]:
    """Inverse of `pack`. Raises `RemoteError`."""
    try:
        kind = PayloadKind(payload[:1])
    except ValueError as error:
        raise RemoteError("malformed", f"the gossip message has the unknown kind {payload[:1]!r}") from error
    items: list[bytes] = []
    offset = 1
    while offset < len(payload):
        start = offset + _LENGTH.size
        if start > len(payload) or len(items) == MAX_ITEMS:
            raise RemoteError("malformed", "the gossip message ends inside an item, or has too many")
        end = start + _LENGTH.unpack_from(payload, offset)[0]
        if end > len(payload):
            raise RemoteError("malformed", "the gossip message ends inside an item")
        items.append(payload[start:end])
        offset = end
    return kind, items


def expect(items: list[bytes], *sizes: int | None) -> list[bytes]:
    """Return `items` after validating their count and their sizes in bytes (None for any). Raises `RemoteError`."""
    if len(items) != len(sizes) or any(size not in (None, len(item)) for item, size in zip(items, sizes, strict=True)):
        raise RemoteError("malformed", "the gossip message has the wrong number or sizes of items")
    return items
