"""Exports the Python API for mesh ids, node ids and overlay addresses (`docs/reference/api.md`)."""

from smeg.documents.addresses import (
    MAX_COLLISION,
    MESH_ID,
    MESH_ID_BYTES,
    NODE_ID_LENGTH,
    host_prefix,
    id_prefix_matcher,
    is_address_of,
    lowest_key_with_id,
    mesh_id,
    node_id,
    overlay_address,
    overlay_prefix,
)

__all__ = [
    "MAX_COLLISION",
    "MESH_ID",
    "MESH_ID_BYTES",
    "NODE_ID_LENGTH",
    "host_prefix",
    "id_prefix_matcher",
    "is_address_of",
    "lowest_key_with_id",
    "mesh_id",
    "node_id",
    "overlay_address",
    "overlay_prefix",
]
