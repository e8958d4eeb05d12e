"""Exports the Python API for mesh ids, node ids and overlay addresses (`docs/reference/api.md`)."""

from smeg.documents.addresses import mesh_id, node_id, overlay_address, overlay_prefix

__all__ = ["mesh_id", "node_id", "overlay_address", "overlay_prefix"]
