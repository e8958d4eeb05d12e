"""The snapshot of a mesh (`mesh_view.py`) and the helpers that all answers use."""
