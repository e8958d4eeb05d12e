"""Holds what all responses share: the cached state of a mesh (`mesh_view.py`), name lookup, and path history."""
