"""Checks a root key that a command has been given."""

from binascii import a2b_base64

from smeg.documents.keys import KEY_BYTES, Secret, node_key
from smeg.errors import LocalError


def read_root_key(text: str, public: bytes, mesh_name: str) -> Secret:
    """Read the secret key in base64 that belongs to the `public` one. Raises `LocalError` (`wrong-root`)."""
    try:
        seed = a2b_base64(text, strict_mode=True)
    except ValueError:
        seed = b""
    if len(seed) != KEY_BYTES or node_key(Secret(seed)) != public:
        hint = "give the recovery code or the root key file of that mesh"
        raise LocalError("wrong-root", f"this is not the root key of {mesh_name}", hint)
    return Secret(seed)
