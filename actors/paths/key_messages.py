"""Encodes the messages by which two members negotiate the preshared key of their tunnel.

The coordinator offers new keys, and says when to switch. A preshared key is never sent, only its fingerprint.
"""

import struct
from enum import Enum

from msgspec import Struct

from actors.paths.key_agreement import FINGERPRINT_BYTES, NO_KEY
from actors.paths.ml_kem import CIPHERTEXT_BYTES, PUBLIC_BYTES
from smeg.errors import RemoteError
from smeg.messages.paths import NoKeyReason

_HEAD = struct.Struct(f">c B Q {FINGERPRINT_BYTES}s")


class Step(bytes, Enum):
    # The steps of the coordinator.
    OFFER = b"o"
    SWITCH = b"t"
    """Asks the other member to use this key from now on if it knows the key, otherwise none, and to confirm it."""

    # The steps of the other member.
    ACCEPT = b"a"
    """Answers an offer with the ciphertext, and with the fingerprint of the key that results from it."""
    CONFIRM = b"h"
    """Confirms `SWITCH` with the key that is in use here now."""
    RESYNC = b"w"
    """Reports the key in use unasked, because the keys may differ or no key was offered."""


DATA_BYTES = {Step.OFFER: PUBLIC_BYTES, Step.ACCEPT: CIPHERTEXT_BYTES}
"""Bytes of data in a message. A refusal has none."""
REFUSALS = (None, NoKeyReason.OFF, NoKeyReason.UNSUPPORTED)
"""The values of `KeyMessage.refusal`, which is encoded as an index into this tuple."""


class KeyMessage(Struct, frozen=True):
    step: Step
    key: bytes = NO_KEY
    """The fingerprint of a preshared key. The public key of an offer is in `data`."""
    reply_to: int = 0
    """The sequence number of the message that this one answers. 0 for none."""
    refusal: NoKeyReason | None = None
    """Why the author uses no preshared keys. None if it does."""
    data: bytes = b""


def pack(body: KeyMessage) -> bytes:
    return _HEAD.pack(body.step.value, REFUSALS.index(body.refusal), body.reply_to, body.key) + body.data


def read(body: bytes) -> KeyMessage:
    """The inverse of `pack`. Raises `RemoteError`."""
    try:
        step, refusal, reply_to, key = _HEAD.unpack_from(body)
        message = KeyMessage(Step(step), key, reply_to, REFUSALS[refusal], body[_HEAD.size :])
    except struct.error, ValueError, IndexError:
        raise RemoteError("malformed", "this message about a preshared key cannot be read") from None

    expected_bytes = DATA_BYTES.get(message.step, 0) if message.refusal is None else 0
    if len(message.data) != expected_bytes:
        raise RemoteError("malformed", "this message about a preshared key has the wrong size")
    return message
