"""What two daemons with the keys of one node say to each other (`smeg/local/identity/duplicate_identity.py`), as bytes.

A greeting is sealed with the node's identity key, which only these daemons have. So the member that passes a greeting
on can neither invent nor change it.
"""

from __future__ import annotations

import struct
from enum import IntEnum
from hashlib import blake2b
from hmac import compare_digest

from msgspec import Struct
from msgspec.structs import astuple

from smeg.documents.keys import Secret
from smeg.errors import RemoteError

RANDOM_BYTES = 8
"""The length of a daemon's id, and of a challenge."""
_SEAL_BYTES = 16
_FORMAT = struct.Struct(f">B{RANDOM_BYTES}s{RANDOM_BYTES}sdQQ")
MESSAGE_BYTES = _FORMAT.size + _SEAL_BYTES


class MessageKind(IntEnum):
    CHALLENGE = 0
    """Asks every other daemon with these keys to answer."""
    PAUSED_CHALLENGE = 1
    """The same question from a daemon that has given way."""
    RESPONSE = 2


class IdentityMessage(Struct, frozen=True):
    purpose: MessageKind
    daemon: bytes
    """The random id of the sender. Each start of a daemon has another id."""
    challenge: bytes
    """Random in a call. An answer repeats the challenge of its call."""
    age: float
    """Seconds for which the sender has been at work, by its monotonic clock."""
    restored: int
    """The sender's `StoredMesh.restored`."""
    counter: int
    """The counter of the sender's newest record."""


def seal(greeting: IdentityMessage, mesh: str, identity: Secret) -> bytes:
    body = _FORMAT.pack(*astuple(greeting))
    return body + _seal_of(body, mesh, identity)


def unseal(sealed: bytes, mesh: str, identity: Secret) -> IdentityMessage:
    """The inverse of `seal`. Raises `RemoteError`."""
    body = sealed[:-_SEAL_BYTES]
    if len(sealed) != MESSAGE_BYTES or not compare_digest(sealed[-_SEAL_BYTES:], _seal_of(body, mesh, identity)):
        raise RemoteError("malformed", "the greeting was not sealed with the keys of this node")
    purpose, *rest = _FORMAT.unpack(body)
    try:
        return IdentityMessage(MessageKind(purpose), *rest)
    except ValueError as error:
        raise RemoteError("malformed", f"the greeting has the unknown purpose {purpose}") from error


def _seal_of(body: bytes, mesh: str, identity: Secret) -> bytes:
    return blake2b(body + mesh.encode(), digest_size=_SEAL_BYTES, key=identity.reveal(), person=b"smeg-twins").digest()
