"""Connects local programs with the meshes on a node that has no kernel interface (`docs/guides/userspace.md`).

- Owns: the local proxy, the port forwards, the published ports, and their connections.
- Read first: `actor.py`, then `edges/__init__.py`, which follows a connection.

`userspace_routes.py` stands in for the host's routing table and resolver. `smeg/edges/netstack/stacks.py` stands in for
the kernel, which several actors use.
"""
