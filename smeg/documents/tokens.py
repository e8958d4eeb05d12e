"""Writes and reads join tokens: an invitation as one checksummed line of text, with all that a joining node needs.

A token is `smeg1.` and the base64 of `length (2 bytes) ‖ checksum (6 bytes) ‖ JSON`. The JSON holds the mesh's name,
endpoints to dial with their CURVE keys, the certificates of the admin and of the invite, and the seed of the invite's
key. So a token is a secret. `docs/internals/formats.md` has test vectors. The peer that admits the node checks whether
the token has expired or was used up.
"""

import re
from base64 import urlsafe_b64decode
from dataclasses import dataclass, field
from hashlib import blake2b

import orjson

from smeg.documents.addresses import mesh_id
from smeg.documents.certificates import AdminCertificate, InviteCertificate, read_certificate
from smeg.documents.code_endpoints import gossip_endpoints
from smeg.documents.endpoints import MAX_ENDPOINTS, Endpoint, parse_endpoint
from smeg.documents.keys import KEY_BYTES, Secret, base64, from_base64, node_key
from smeg.documents.pasted_tokens import HEADER_BYTES, SEPARATOR, TOKEN_PREFIX, extract_token, token_length
from smeg.documents.signing import Document, read
from smeg.errors import LocalError, RemoteError
from smeg.util.replacing import replace
from smeg.util.untrusted_json import parse_json

CHECKSUM_BYTES = 6
MAX_TOKEN_CHARACTERS = 16384
MAX_CONTACTS = 8
MAX_BOOTSTRAP_ENDPOINTS = 4
MESH_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z")
"""A mesh's name is a DNS label."""


@dataclass(frozen=True, slots=True)
class Contact:
    """A member that a node dials to join the mesh, or to find it again after losing its database."""

    curve: bytes
    """The member's CURVE key (ZeroMQ's transport key), 32 bytes."""
    endpoints: tuple[Endpoint, ...]
    """The endpoints that the member publishes."""
    found: Endpoint | None = None
    """The endpoint in a join code such as `7-amber-fox@203.0.113.7`, if the member has responded there."""

    @property
    def dial_endpoints(self) -> tuple[Endpoint, ...]:
        """The most promising endpoint comes first."""
        return gossip_endpoints(self.found, self.endpoints)


@dataclass(frozen=True, slots=True)
class Token:
    """A parsed, internally consistent token. Its signatures are not yet verified."""

    name: str
    admin: AdminCertificate
    invite: InviteCertificate
    seed: Secret = field(repr=False)
    contacts: tuple[Contact, ...]
    via: tuple[Endpoint, ...] = ()
    """Bootstrap endpoints, at which any peer of the mesh is accepted, whatever its key."""

    @property
    def mesh(self) -> str:
        return self.admin.document.mesh


def token_proof_message(joiner: bytes, peer: bytes) -> bytes:
    """The bytes that a joining node signs with the token's key, to show a peer that it has the token. The arguments
    are the CURVE keys of the two, so the signature is of no use on another connection."""
    return b"smegmesh/1/token-proof\0" + joiner + peer


def write_token(
    name: str,
    admin: Document,
    invite: Document,
    seed: Secret,
    contacts: tuple[Contact, ...],
    via: tuple[Endpoint, ...] = (),
) -> Secret:
    dial = [{"curve": base64(each.curve), "endpoints": list(map(str, each.endpoints))} for each in contacts]
    fields: dict[str, object] = {"name": name, "dial": dial}
    if via:
        fields["via"] = [str(endpoint) for endpoint in via]
    fields |= {"admin": base64(admin.raw), "invite": base64(invite.raw), "seed": base64(seed.reveal())}
    content = orjson.dumps(fields)
    header = len(content).to_bytes(2, "big") + _checksum(content)
    return Secret((TOKEN_PREFIX + base64(header + content)).encode())


def _checksum(content: bytes) -> bytes:
    return blake2b(content, digest_size=CHECKSUM_BYTES, person=b"smeg-token").digest()


def read_token(text: str, given_at: str = "") -> Token:
    """Read the token in `text`, whatever a mail, a terminal or an editor put around it. Raises `LocalError`.

    `given_at` is the endpoint in the join code that fetched the token, or empty. It belongs to the first contact.
    """
    content = _decode_content(extract_token(text))
    try:
        fields = parse_json(content)
        contacts = tuple(_read_contact(entry) for entry in fields["dial"][:MAX_CONTACTS])
        via = tuple(map(parse_endpoint, fields.get("via", [])[:MAX_BOOTSTRAP_ENDPOINTS]))
        admin = read_certificate(read(from_base64(fields["admin"])))
        invite = read_certificate(read(from_base64(fields["invite"])))
        seed = Secret(from_base64(fields["seed"]))
        name = fields["name"]

        if not isinstance(name, str) or not MESH_NAME.match(name):
            raise ValueError("the mesh's name is not a DNS label")
        if not isinstance(admin, AdminCertificate) or not isinstance(invite, InviteCertificate):
            raise ValueError("its certificates are of the wrong kind")
        if admin.document.mesh != mesh_id(admin.root) or invite.document.mesh != admin.document.mesh:
            raise ValueError("its certificates are of different meshes")
        if invite.issuer != admin.document.hash:
            raise ValueError("its invitation is not by its admin")
        if len(seed.reveal()) != KEY_BYTES or node_key(seed) != invite.key:
            raise ValueError("its key is not the one that was invited")
    except (RemoteError, ValueError, TypeError, KeyError, AttributeError) as error:
        raise LocalError("token-damaged", f"this token cannot be read: {error}", "ask for a new one") from error

    if given_at and contacts:
        inviter, *others = contacts
        contacts = (replace(inviter, found=_parse_code_endpoint(given_at)), *others)
    return Token(name, admin, invite, seed, contacts, via)


def _parse_code_endpoint(text: str) -> Endpoint:
    try:
        return parse_endpoint(text)
    except RemoteError as error:
        raise LocalError("bad-argument", error.problem.message, error.problem.hint) from error


def _read_contact(entry: object) -> Contact:
    match entry:
        case {"curve": str(curve), "endpoints": list(endpoints)} if len(endpoints) <= MAX_ENDPOINTS:
            key = from_base64(curve)
            if len(key) != KEY_BYTES:
                raise ValueError("a CURVE key has 32 bytes")
            if all(isinstance(endpoint, str) for endpoint in endpoints):
                return Contact(key, tuple(map(parse_endpoint, endpoints)))
    raise ValueError("a contact is malformed")


def _decode_content(text: str) -> bytes:
    """The JSON in a token, as bytes. Raises `LocalError`, with a code for each kind of damage."""
    if not text:
        raise LocalError("token-empty", "no token was given", "paste the whole line that `smeg-cli invite` printed")
    if not text.startswith(TOKEN_PREFIX):
        if re.match(r"smeg\d+\.", text):
            message = "this token is from another version of smegmesh"
            raise LocalError("token-newer", message, "upgrade smegmesh, then try again")
        message = f"this is not a token: a token begins with {TOKEN_PREFIX!r}"
        raise LocalError("token-damaged", message, "copy the whole line")
    if SEPARATOR in text:
        raise LocalError("token-damaged", "this text has two or more different tokens", "keep only the one to use")
    if len(text) > MAX_TOKEN_CHARACTERS:
        message = f"this is too long to be a token ({len(text)} characters)"
        raise LocalError("token-damaged", message, "copy only that one line")

    encoded = text[len(TOKEN_PREFIX) :]
    if invalid := re.search(r"[^A-Za-z0-9_-]", encoded):
        message = f"this token contains {invalid[0]!r}, which cannot be in a token"
        raise LocalError("token-damaged", message, "copy it again, exactly")
    # The token is first decoded leniently, because it may have been cut anywhere, even inside a base64 group.
    decoded = _decode_leniently(encoded)
    expected = token_length(text)
    if expected is None or len(text) < expected:
        lengths = f": {len(text)} of {expected} characters" if expected is not None else ""
        raise LocalError("token-cut", f"this token is cut short{lengths}", "copy all of it")

    checksum = decoded[HEADER_BYTES - CHECKSUM_BYTES : HEADER_BYTES]
    content = decoded[HEADER_BYTES:]
    is_canonical = base64(decoded) == encoded  # Decoding ignores the surplus bits of the last character.
    if len(text) > expected or not is_canonical or _checksum(content) != checksum:
        raise LocalError("token-altered", "this token is damaged: its checksum is wrong", "copy it again, exactly")
    return content


def _decode_leniently(encoded: str) -> bytes:
    # A single character of a base64 group has less than one byte.
    usable = encoded[:-1] if len(encoded) % 4 == 1 else encoded
    return urlsafe_b64decode(usable + "=" * (-len(usable) % 4))
