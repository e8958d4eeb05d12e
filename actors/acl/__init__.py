"""Compiles each mesh's access rules (ACL) into the nftables table that enforces them on this host.

- Owns: the compiled rules of all meshes, and the decision whether a mesh's tunnels may open.
- Read first: `core.py`.

`smeg/acl/` parses and evaluates the rules. `status` calls this actor `rules`.
"""
