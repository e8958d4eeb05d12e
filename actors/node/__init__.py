"""Holds the Node actor (`actor.py`), the root of the supervision tree, and its helpers.

To join a mesh, `commands.py` takes the command, `meshes.py` manages the lifecycle of the mesh, `factory.py` creates its
actors, and `supervision.py` starts them. `reloading.py` and `overrides.py` change the configuration.
"""
