"""Encodes, signs and verifies the messages by which two members negotiate a path.

A message is signed by its author and addressed to one member. A member that forwards it may add the source of the
author's WireGuard packets. So the addressee learns the public endpoint of an author behind NAT, as with STUN.
"""

import struct
from enum import Enum

from msgspec import Struct

from smeg.documents.endpoints import MAX_ENDPOINTS, Endpoint, parse_endpoint
from smeg.documents.keys import KEY_BYTES, SIGNATURE_BYTES, NodeKey, Secret, sign, verify
from smeg.errors import RemoteError
from smeg.util.replacing import replace
from smeg.wire.payloads import PayloadKind, pack, unpack

MAX_HOPS = 3
"""A message is forwarded at most by the relays of its author and its addressee, and by a relay between these two."""
_DOMAIN = b"smegmesh/1/path\0"
_NUMBER = struct.Struct(">Q")


class Kind(bytes, Enum):
    RELAY = b"r"
    """Asks that packets between the two go through the member that forwards this message."""
    DIRECT = b"d"
    """Asks that packets take the direct path between the two, which has answered."""
    DIAL = b"p"
    """Asks to start hole punching. The author may be reached at the endpoints in the message."""
    DEFAULT = b"x"
    """Asks that packets take the default path through a relay again, because the direct path is given up."""
    AVOID = b"a"
    """Asks a client to choose another relay, because packets do not get through the current one. Gets no reply."""
    TCP = b"t"
    """Asks for WireGuard over TCP, on the gossip connection, because UDP does not get through."""
    SILENT = b"s"
    """Asks the relays and the addressee to test their tunnels, because the author's packets are lost. Gets no reply."""
    EVICTION_QUERY = b"e"
    """Asks whether the tunnel to an evicted node is gone. `number` is the first 8 bytes of its WireGuard key."""
    EVICTION_APPLIED = b"g"
    """The answer to `EVICTION_QUERY`, with the same number."""
    AGREED = b"y"
    """The answer to one of the messages about paths: what it asked for is done."""
    KEY = b"k"
    """About the preshared key of the tunnel between the two (see `key_messages.py`)."""
    TEST = b"h"
    """About a test handshake between the two (see `actors/wireguard_device/diagnosis/steps.py`), or a sealed
    payload (see `sealing.py`)."""
    RENUMBER = b"n"
    """Tells the addressee that its sequence numbers are too low. `number` is the highest that was seen."""


NOT_ABOUT_PATHS = frozenset({Kind.EVICTION_QUERY, Kind.EVICTION_APPLIED, Kind.KEY, Kind.TEST, Kind.RENUMBER})
"""Messages that can be forwarded without knowing where their author's packets come from."""
FOLLOW_UPS = frozenset({Kind.AGREED, Kind.DIRECT, Kind.KEY})
"""Messages that usually follow one from their addressee."""
WITHOUT_OWN_NUMBER = frozenset({Kind.EVICTION_QUERY, Kind.EVICTION_APPLIED, Kind.AGREED, Kind.RENUMBER})
"""Messages whose `number` is not the author's next sequence number."""


class PathMessage(Struct, frozen=True):
    kind: Kind
    author: NodeKey
    to: NodeKey
    number: int
    """The author's sequence number. An `AGREED` has that of the message that it answers."""
    endpoints: tuple[Endpoint, ...] = ()
    """The endpoints at which the author's WireGuard may be reached, according to the author."""
    observed: tuple[Endpoint, ...] = ()
    """The endpoints from which its packets came, according to the members that forwarded the message."""
    hops: int = 0
    """How many members have forwarded it."""
    body: bytes = b""
    """Data that only some kinds have."""

    def forwarded(self, source: Endpoint | None) -> PathMessage:
        """The message as the next member gets it. Raises `RemoteError` if it was forwarded too often."""
        if self.hops >= MAX_HOPS:
            raise RemoteError("path-too-long", "the message was passed on too often")
        observed = (*self.observed, source)[:MAX_ENDPOINTS] if source is not None else self.observed
        return replace(self, observed=observed, hops=self.hops + 1)


def _bytes_to_sign(mesh: str, message: PathMessage) -> bytes:
    endpoints = " ".join(map(str, message.endpoints)).encode()
    parts = (mesh.encode(), message.kind.value, message.author, message.to, _NUMBER.pack(message.number), endpoints)
    body = (message.body,) if message.body else ()
    return _DOMAIN + b"\0".join((*parts, *body))


def write(mesh: str, message: PathMessage, signing_key: Secret) -> bytes:
    return _payload(message, sign(signing_key, _bytes_to_sign(mesh, message)))


def forward(message: PathMessage, payload: bytes) -> bytes:
    """The payload of a message that is forwarded, with the author's signature: the last item of `payload`."""
    _, items = unpack(payload)
    return _payload(message, signature=items[-1])


def _payload(message: PathMessage, signature: bytes) -> bytes:
    texts = (" ".join(map(str, endpoints)).encode() for endpoints in (message.endpoints, message.observed))
    head = (message.kind.value, message.author, message.to, _NUMBER.pack(message.number))
    body = (message.body,) if message.body else ()
    return pack(PayloadKind.PATH_MESSAGE, (*head, *texts, bytes([message.hops]), *body, signature))


def read(mesh: str, payload: bytes) -> PathMessage:
    """The message in a payload. Checks the signature. Raises `RemoteError`."""
    payload_kind, items = unpack(payload)
    if payload_kind is not PayloadKind.PATH_MESSAGE or len(items) not in (8, 9):  # The body is optional.
        raise RemoteError("malformed", "this is not a message about a path")
    kind, author, to, number, endpoints, observed, hops, *body, signature = items
    sizes = len(author), len(to), len(number), len(hops), len(signature)
    if sizes != (KEY_BYTES, KEY_BYTES, _NUMBER.size, 1, SIGNATURE_BYTES):
        raise RemoteError("malformed", "the parts of the message have the wrong sizes")
    try:
        known_kind = Kind(kind)
    except ValueError:
        raise RemoteError("malformed", f"the message has the unknown kind {kind!r}") from None

    message = PathMessage(
        kind=known_kind,
        author=NodeKey(author),
        to=NodeKey(to),
        number=_NUMBER.unpack(number)[0],
        endpoints=_parse_endpoints(endpoints),
        observed=_parse_endpoints(observed),
        hops=hops[0],
        body=body[0] if body else b"",
    )
    if message.hops > MAX_HOPS or not verify(author, signature, _bytes_to_sign(mesh, message)):
        raise RemoteError("forged-letter", "the message has a forged signature or hop count")
    return message


def _parse_endpoints(text: bytes) -> tuple[Endpoint, ...]:
    words = text.decode("ascii", "replace").split(" ") if text else []
    if len(words) > MAX_ENDPOINTS:
        raise RemoteError("malformed", f"the message names more than {MAX_ENDPOINTS} endpoints")
    return tuple(parse_endpoint(word) for word in words)
