"""Exports the Python API for keys and signatures (`docs/reference/api.md`)."""

from smeg.documents.keys import (
    NodeKey,
    Secret,
    from_wireguard_text,
    new_secret,
    node_key,
    sign,
    verify,
    wireguard_text,
    x25519_public,
)

__all__ = [
    "NodeKey",
    "Secret",
    "from_wireguard_text",
    "new_secret",
    "node_key",
    "sign",
    "verify",
    "wireguard_text",
    "x25519_public",
]
