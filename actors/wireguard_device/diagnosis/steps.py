"""Encodes the four messages by which two members trace a test handshake. Each is the body of a signed `PathMessage`.

The initiator sends `Announcement` and `ReportRequest`, and the responder replies with `AnnouncementAck` and `Report`.
The initiator picks the random index, and the responder the random challenge, so replays fail without relying on clocks.
"""

from typing import Annotated

from msgspec import DecodeError, Meta, Struct, msgpack

from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import KEY_BYTES
from smeg.errors import RemoteError

INDEX_BYTES = 4
CHALLENGE_BYTES = 16
Challenge = Annotated[bytes, Meta(min_length=CHALLENGE_BYTES, max_length=CHALLENGE_BYTES)]


class _Step(Struct, frozen=True, array_like=True):
    index: Annotated[bytes, Meta(min_length=INDEX_BYTES, max_length=INDEX_BYTES)]
    """The sender index in the test handshake."""


class Announcement(_Step, frozen=True, tag=1):
    wireguard: Annotated[bytes, Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
    """The initiator's public key in the handshake."""


class AnnouncementAck(_Step, frozen=True, tag=2):
    challenge: Challenge


class ReportRequest(_Step, frozen=True, tag=3):
    challenge: Challenge
    asks_for_reset: bool
    """Whether WireGuard should remove the initiator and add it again, if it has accepted no packet from it."""


class Report(_Step, frozen=True, tag=4):
    has_arrived: bool | None
    """None if the daemon cannot see the packets at WireGuard's port."""
    knows_key: bool
    has_accepted: bool
    """Whether WireGuard has accepted any packet of the initiator since the announcement."""
    has_reset_peer: bool
    wall: Annotated[int, Meta(ge=0, le=MAX_TIME)]
    """Seconds since 1970."""


Step = Announcement | AnnouncementAck | ReportRequest | Report
_DECODER: msgpack.Decoder[Step] = msgpack.Decoder(Step)
MAX_BYTES = 256


def pack(step: Step) -> bytes:
    return msgpack.encode(step)


def read(body: bytes) -> Step:
    """The inverse of `pack`. Further fields at the end are ignored. Raises `RemoteError`."""
    if len(body) > MAX_BYTES:
        raise RemoteError("malformed", "this message about a test handshake is too large")
    try:
        return _DECODER.decode(body)
    except DecodeError, UnicodeDecodeError:
        raise RemoteError("malformed", "this message about a test handshake cannot be read") from None
