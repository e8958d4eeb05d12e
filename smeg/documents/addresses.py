"""Derives mesh ids, node ids, overlay prefixes and overlay addresses from public keys, so that nothing is assigned.

The mesh id is the hash of the root public key. Overlay addresses are unique local addresses (RFC 4193). Their first 64
bits come from a hash of the mesh id, and their last 64 bits from a hash of the WireGuard public key.
`docs/internals/protocol.md` has test vectors.
"""

import re
from base64 import b32decode
from collections.abc import Callable
from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv6Address, IPv6Network

from smeg.documents.keys import NodeKey, base32
from smeg.util.prefixes import prefix

MESH_ID_BYTES = 20
MESH_ID = re.compile(r"[a-z2-7]{32}\Z")
"""The form of a mesh id: 160 bits in base32, a DNS label."""
MAX_COLLISION = 255
NODE_ID_LENGTH = 52
NODE_ID = re.compile(rf"[a-z2-7]{{{NODE_ID_LENGTH}}}\Z")


def mesh_id(root: bytes) -> str:
    return base32(blake2b(root, digest_size=MESH_ID_BYTES, person=b"smeg-mesh-id").digest())


@lru_cache(maxsize=64)
def overlay_prefix(mesh: str) -> IPv6Network:
    """The /64 of a mesh: `fd`, then a 56-bit hash of the mesh id."""
    digest = blake2b(mesh.encode("ascii"), digest_size=7, person=b"smeg-prefix").digest()
    return prefix(int.from_bytes(b"\xfd" + digest + bytes(8), "big"), 64)


def overlay_address(mesh: str, wireguard: bytes, collision: int = 0) -> IPv6Address:
    """Derive the address of a WireGuard key in a mesh. If two nodes derive the same address, the one with the higher
    key increments `collision`. Interface id 0 is skipped: it is the subnet-router anycast address (RFC 4291, 2.6.1)."""
    return _overlay_address(mesh, wireguard, collision)


@lru_cache(maxsize=2048)
def _overlay_address(mesh: str, wireguard: bytes, collision: int) -> IPv6Address:
    return IPv6Address(overlay_prefix(mesh).network_address.packed[:8] + _interface_id(wireguard, collision))


def is_address_of(address: IPv6Address, wireguard: bytes) -> bool:
    """Whether this address was derived from the WireGuard key, in any mesh."""
    return any(address.packed[8:] == _interface_id(wireguard, collision) for collision in range(MAX_COLLISION + 1))


def _interface_id(wireguard: bytes, collision: int) -> bytes:
    interface_id = bytes(8)
    attempt = 0
    while interface_id == bytes(8):
        seed = wireguard + bytes([collision, attempt])
        interface_id = blake2b(seed, digest_size=8, person=b"smeg-interface").digest()
        attempt += 1
    return interface_id


def host_prefix(address: IPv6Address) -> IPv6Network:
    return prefix(int(address), 128)


def node_id(key: NodeKey) -> str:
    """A node key as users write it: 52 characters of base32. Commands accept any unique prefix."""
    return key_text(key)


@lru_cache(maxsize=16384)  # Reports go through all members, so a cache smaller than the mesh would never hit.
def key_text(public_key: bytes) -> str:
    return base32(public_key)


def id_prefix_matcher(text: str) -> Callable[[NodeKey], bool]:
    """A predicate for the keys whose ids begin with this text. No id begins with the empty text."""
    id_prefix = text.lower()
    return lambda key: bool(id_prefix) and node_id(key).startswith(id_prefix)


def lowest_key_with_id(beginning: str) -> bytes | None:
    """The lowest key whose id has this prefix, found by padding it with `A`, base32's zero. None if it is invalid."""
    try:
        return b32decode(f"{beginning.upper():A<{NODE_ID_LENGTH}}====")
    except ValueError:
        return None
