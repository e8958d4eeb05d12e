"""Exports the Python API for join tokens (`docs/reference/api.md`)."""

from smeg.documents.tokens import (
    CHECKSUM_BYTES,
    MAX_BOOTSTRAP_ENDPOINTS,
    MAX_CONTACTS,
    MAX_TOKEN_CHARACTERS,
    MESH_NAME,
    Contact,
    Token,
    read_token,
    token_proof_message,
    write_token,
)

__all__ = [
    "CHECKSUM_BYTES",
    "MAX_BOOTSTRAP_ENDPOINTS",
    "MAX_CONTACTS",
    "MAX_TOKEN_CHARACTERS",
    "MESH_NAME",
    "Contact",
    "Token",
    "read_token",
    "token_proof_message",
    "write_token",
]
