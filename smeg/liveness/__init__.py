"""Finds out which members of a mesh are alive. It removes nobody from the mesh. `docs/liveness.md` has the terms."""
