"""Supervises the daemon: starts the other actors, restarts those that fail, and stops them in order.

- Owns: the list of meshes, the registry of running actors, and the configuration with its runtime overrides.
- Read first: `actor.py`.

To join a mesh, `commands.py` takes the command, `meshes.py` manages the lifecycle of the mesh, `factory.py` creates its
actors, and `supervision.py` starts them. `reloading.py` and `overrides.py` change the configuration.
`dormant_meshes.py` keeps a mesh after an eviction.
"""
