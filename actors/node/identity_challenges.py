"""Encodes the challenges and responses by which two daemons with the same node keys detect each other
(`duplicate_detector.py`). Error texts call both kinds of message a "greeting".

Each message has a MAC (keyed BLAKE2b) under the node's secret identity key, so the member that forwards it can neither
forge nor change it.
"""

import struct
from enum import IntEnum
from hashlib import blake2b
from hmac import compare_digest

from msgspec import Struct
from msgspec.structs import astuple

from smeg.documents.keys import Secret
from smeg.errors import RemoteError

RANDOM_BYTES = 8
_MAC_BYTES = 16
_FORMAT = struct.Struct(f">B{RANDOM_BYTES}s{RANDOM_BYTES}sdQQ")
MESSAGE_BYTES = _FORMAT.size + _MAC_BYTES


class MessageKind(IntEnum):
    CHALLENGE = 0
    """Asks every other daemon with these keys to answer."""
    PAUSED_CHALLENGE = 1
    """The same from a daemon that has paused."""
    RESPONSE = 2


class IdentityMessage(Struct, frozen=True):
    purpose: MessageKind
    daemon: bytes
    """The random id of the sender. Each start of a daemon has another id."""
    nonce: bytes
    """Random in a challenge. A response repeats the nonce of its challenge."""
    age: float
    """The sender's uptime in seconds, by its monotonic clock. Negative if its state is from another machine."""
    restored: int
    """When the sender's state was restored from a backup, in Unix seconds; 0 if never."""
    counter: int
    """The sequence number of the sender's newest node record."""


def seal(message: IdentityMessage, mesh: str, identity: Secret) -> bytes:
    body = _FORMAT.pack(*astuple(message))
    return body + _mac(body, mesh, identity)


def unseal(sealed: bytes, mesh: str, identity: Secret) -> IdentityMessage:
    """The inverse of `seal`. Raises `RemoteError`."""
    body = sealed[:-_MAC_BYTES]
    if len(sealed) != MESSAGE_BYTES or not compare_digest(sealed[-_MAC_BYTES:], _mac(body, mesh, identity)):
        raise RemoteError("malformed", "the greeting was not sealed with the keys of this node")
    purpose, *rest = _FORMAT.unpack(body)
    try:
        return IdentityMessage(MessageKind(purpose), *rest)
    except ValueError as error:
        raise RemoteError("malformed", f"the greeting has the unknown purpose {purpose}") from error


def _mac(body: bytes, mesh: str, identity: Secret) -> bytes:
    return blake2b(body + mesh.encode(), digest_size=_MAC_BYTES, key=identity.reveal(), person=b"smeg-twins").digest()
