"""Converts WireGuard's encoding of preshared keys, in which all zeros mean "no key"."""

from smeg.documents.keys import KEY_BYTES, Secret

NO_KEY = Secret(bytes(KEY_BYTES))


def decode_preshared_key(key: bytes) -> Secret | None:
    """The inverse of `peer.preshared or NO_KEY`."""
    return Secret(key) if any(key) else None
