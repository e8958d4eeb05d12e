"""Signs and parses the envelope of all documents, and reads the fields of their JSON bodies strictly.

Every document is `signature (64 bytes) ‖ body`. The body is a JSON object with a `kind`. The Ed25519 signature covers a
domain separator for the kind, and the body. Documents are stored and forwarded as received and never re-serialised, so
unknown fields survive. Whether the signer is authorised is not checked here.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from hashlib import blake2b
from ipaddress import IPv6Network
from sys import intern
from typing import Any

import orjson

from smeg.documents.keys import (
    KEY_BYTES,
    SIGNATURE_BYTES,
    NodeKey,
    Secret,
    base64,
    check_ed25519,
    from_base64,
    from_base64_or_empty,
    sign,
    verify,
)
from smeg.errors import RemoteError
from smeg.util.untrusted_json import parse_json

MAX_DOCUMENT = 8192
"""In bytes, signature included."""
MAX_REMOVE = 49152
"""The size limit for `Kind.REMOVE`, which is higher because an eviction lists the nodes that stay."""
HASH_BYTES = 32
MAX_PREFIXES = 64


class Kind(StrEnum):
    """The kind of a document. All admin documents are `REMOVE`, so members forward types that they do not know."""

    ADMIN = "admin"  # The certificate of an admin.
    INVITE = "invite"  # The certificate of an invitation.
    NODE = "node"  # The certificate of a node.
    COUNTERSIGNATURE = "countersignature"  # A peer's signature that admits an invited node.
    RECORD = "record"  # A node's description of itself.
    REMOVE = "remove"  # A leave, an eviction, or any other decision of an admin, such as a setting.
    ANNEX = "annex"  # Further data that a node publishes under a label.


@dataclass(frozen=True, slots=True)
class Document:
    """Signed bytes that were parsed, but not verified. `signed_by` tells whether a key signed them."""

    kind: Kind
    mesh: str
    raw: bytes = field(repr=False)
    hash: bytes
    """BLAKE2b-256 of `raw`. Other documents name this one by it."""

    def fields(self) -> Fields:
        """Parse the body again. Only the bytes are stored."""
        return Fields(self.kind, parse_json(self.raw[SIGNATURE_BYTES:]))

    def signed_by(self, key: bytes) -> bool:
        return verify(key, self.raw[:SIGNATURE_BYTES], signed_part(self.kind, self.raw[SIGNATURE_BYTES:]))


def signed_part(kind: Kind, body: bytes) -> bytes:
    return b"smegmesh/1/" + kind.value.encode() + b"\0" + body


def seal(kind: Kind, mesh: str, fields: Mapping[str, Any], seed: Secret) -> Document:
    """Serialise and sign a document. `fields` are JSON values: `encode` turns bytes into text for them."""
    body = orjson.dumps({"kind": kind.value, "mesh": mesh, **fields})
    raw = sign(seed, signed_part(kind, body)) + body
    return Document(kind, mesh, raw, document_hash(raw))


def document_hash(raw: bytes) -> bytes:
    return blake2b(raw, digest_size=HASH_BYTES).digest()


def lower_hash_wins(digest: bytes) -> bytes:
    """A sort key that is greater for a lower hash. With it, all nodes break a tie between documents alike."""
    return bytes(255 - octet for octet in digest)


def read(raw: bytes) -> Document:
    """Parse a document without checking its signature. Raises `RemoteError`."""
    return parse(raw)[0]


def parse(raw: bytes) -> tuple[Document, Fields]:
    """Like `read`, but also returns the fields of the body."""
    if not SIGNATURE_BYTES < len(raw) <= MAX_REMOVE:
        raise RemoteError("malformed", f"the document has {len(raw)} bytes, not 65 to {MAX_REMOVE}")
    try:
        body = parse_json(raw[SIGNATURE_BYTES:])
    except ValueError as error:
        raise RemoteError("malformed", f"the document is not JSON: {error}") from error
    if not isinstance(body, dict):
        raise RemoteError("malformed", "the document is not a JSON object")

    name = body.get("kind")
    if not isinstance(name, str):
        raise RemoteError("unknown-kind", "the document names no kind")
    try:
        kind = Kind(name)
    except ValueError as error:
        raise RemoteError("unknown-kind", f"the document has the unknown kind {name[:40]!r}") from error
    if len(raw) > MAX_DOCUMENT and kind is not Kind.REMOVE:
        raise RemoteError("malformed", f"the {kind.value} has {len(raw)} bytes, and the limit is {MAX_DOCUMENT}")

    fields = Fields(kind, body)
    mesh = intern(fields.text("mesh", max_bytes=64))  # All documents of a mesh share one string.
    return Document(kind, mesh, raw, document_hash(raw)), fields


class Fields:
    """Strict access to the fields of a body: each reader returns a checked value or raises `RemoteError`."""

    def __init__(self, kind: Kind, body: Mapping[str, Any]) -> None:
        self._kind = kind
        self.body = body

    def _malformed(self, name: str, expected: str) -> RemoteError:
        return RemoteError("malformed", f"{self._kind.value} document: field {name!r} is not {expected}")

    def text(self, name: str, max_bytes: int, default: str | None = None) -> str:
        value = self.body.get(name, default)
        if not isinstance(value, str) or len(value.encode()) > max_bytes or not value.isprintable():
            raise self._malformed(name, f"printable text of at most {max_bytes} bytes")
        return value

    def integer(self, name: str, low: int, high: int, default: int | None = None) -> int:
        value = self.body.get(name, default)
        if type(value) is not int or not low <= value <= high:
            raise self._malformed(name, f"a whole number from {low} to {high}")
        return value

    def __contains__(self, name: str) -> bool:
        return name in self.body

    def unchecked(self, name: str) -> object:
        return self.body.get(name)

    def flag(self, name: str) -> bool:
        value = self.body.get(name, False)
        if not isinstance(value, bool):
            raise self._malformed(name, "true or false")
        return value

    def octets(self, name: str, length: int) -> bytes:
        value = self.body.get(name)
        max_characters = 2 * length + 4  # More than base64 needs. Longer text is not even decoded.
        data = b""
        if isinstance(value, str) and len(value) <= max_characters:
            data = from_base64_or_empty(value)
        if len(data) != length:
            raise self._malformed(name, f"{length} bytes in base64")
        return data

    def blob(self, name: str, max_bytes: int) -> bytes:
        """Any number of bytes up to the limit. Empty when the field is absent."""
        value = self.body.get(name, "")
        if not isinstance(value, str):
            raise self._malformed(name, "base64")
        try:
            data = from_base64(value)
        except ValueError as error:
            raise self._malformed(name, "base64") from error
        if len(data) > max_bytes:
            raise self._malformed(name, f"at most {max_bytes} bytes")
        return data

    def digest(self, name: str) -> bytes:
        return self.octets(name, HASH_BYTES)

    def optional_digest(self, name: str) -> bytes:
        return self.digest(name) if name in self.body else b""

    def signer(self, name: str) -> NodeKey:
        """An Ed25519 public key."""
        return check_ed25519(self.octets(name, KEY_BYTES))

    def exchange_key(self, name: str) -> bytes:
        """An X25519 public key."""
        key = self.octets(name, KEY_BYTES)
        if key == bytes(KEY_BYTES):
            raise self._malformed(name, "an X25519 key")
        return key

    def node_keys(self, name: str, max_items: int) -> tuple[NodeKey, ...]:
        """Distinct keys, in the order of the document. Empty when the field is absent."""
        texts = self.texts(name, max_items, 2 * KEY_BYTES)
        try:
            values = tuple(NodeKey(from_base64(text)) for text in texts)
        except ValueError as error:
            raise self._malformed(name, "a list of keys in base64") from error
        if any(len(key) != KEY_BYTES for key in values) or len(set(values)) != len(values):
            raise self._malformed(name, f"a list of different keys of {KEY_BYTES} bytes")
        return values

    def texts(self, name: str, max_items: int, max_bytes: int) -> tuple[str, ...]:
        value = self.body.get(name, [])
        if not isinstance(value, list) or len(value) > max_items:
            raise self._malformed(name, f"a list of at most {max_items}")
        for item in value:
            if not isinstance(item, str) or len(item.encode()) > max_bytes or not item.isprintable():
                raise self._malformed(name, f"a list of printable texts of at most {max_bytes} bytes each")
        return tuple(value)

    def prefixes(self, name: str) -> tuple[IPv6Network, ...]:
        texts = self.texts(name, MAX_PREFIXES, max_bytes=50)
        try:
            # A scope ("fe80::%1") means nothing on other hosts, and would make equal prefixes compare as different.
            values = tuple(IPv6Network(text) for text in texts if "%" not in text)
        except ValueError as error:
            raise self._malformed(name, f"a list of IPv6 prefixes ({error})") from error
        if len(values) != len(texts):
            raise self._malformed(name, "a list of IPv6 prefixes without scopes")
        return values


def encode(data: bytes) -> str:
    """Encode bytes for a JSON field."""
    return base64(data)
