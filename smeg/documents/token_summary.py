"""Packs the hash, issuer and deadline of a join token, which decide when documents about it are garbage-collected.

Members do not store the certificate (*invitation*) of an unused token. So the documents that revoke a token, or assign
its ACL tags, carry this summary. `smeg/crdt/retired_tokens.py` evaluates it.
"""

import struct
from typing import NamedTuple

from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import from_base64_or_empty
from smeg.documents.presence_reports import DAY
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.signing import encode

PERIOD_SECONDS = 90 * DAY
"""An admin lists its expired tokens that still have users. To bound its size, a list covers one period of deadlines."""
_PACKED = struct.Struct(f">{PREFIX_BYTES}s{PREFIX_BYTES}sQ")


class TokenSummary(NamedTuple):
    invite: bytes
    """The first 8 bytes of the invitation's hash."""
    issuer: bytes
    """The first 8 bytes of the hash of the admin's certificate."""
    deadline: int
    """In seconds since 1970."""

    @classmethod
    def of(cls, invite: InviteCertificate) -> TokenSummary:
        return cls(invite.document.hash[:PREFIX_BYTES], invite.issuer[:PREFIX_BYTES], invite.deadline)

    @property
    def period(self) -> int:
        return self.deadline // PERIOD_SECONDS


def token_fields(token: TokenSummary | None) -> dict[str, object]:
    return {} if token is None else {"token": encode(_PACKED.pack(*token))}


def read_token_summary(value: object) -> TokenSummary | None:
    """None if it is missing or malformed: such a document may be stored, and members must agree."""
    packed = from_base64_or_empty(value)
    return TokenSummary(*_PACKED.unpack(packed)) if len(packed) == _PACKED.size else None
