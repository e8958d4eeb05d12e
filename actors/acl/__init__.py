"""Compiles each mesh's access rules (ACL) into the nftables table that enforces them on this host.

- Owns: the compiled rules of all meshes, and the decision whether a mesh's tunnels may open.
- Receives: the signed rules and the members in `FactsChanged`, `InterfaceReady`, and the Host actor's `FilterLoaded`.
- Sends: `FilterWanted` to have a table loaded, then `TunnelsAllowed` and `RulesEnforced`.
- Read first: `core.py`.

`smeg/acl/` parses and evaluates the rules. `status` calls this actor `rules`.
"""
