"""Supervises the daemon: starts the other actors, restarts those that fail, and stops them in order.

- Owns: the list of meshes, the registry of running actors, and the configuration with its runtime overrides.
- Receives: each `Request`, which it executes or forwards; `MeshLoaded`, `MeshStarted`, `MeshStopped`, and the report of
  each actor that fails or stops.
- Sends: the registry to every actor; `LoadMesh`, `ForgetMesh`, `Reconfigured` and `SupervisorReport`.
- Read first: `actor.py`.

To join a mesh, `commands.py` takes the command, `meshes.py` manages the lifecycle of the mesh, `factory.py` creates its
actors, and `supervision.py` starts them. `reloading.py` and `overrides.py` change the configuration.
"""
