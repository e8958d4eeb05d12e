"""Parses and evaluates the access rules (ACL), which say which members may reach what.

On the admin's machine, after `smeg-cli rules apply` has sent the text to the daemon:

1. `signed_rules.check` parses the YAML, looks up the id of each name, and runs the file's tests.
2. `actors/mesh/admin/mesh_rules.py` signs the text and these ids as the mesh-wide setting `rules`.

The setting is gossiped to all members, like any signed document. On each of them:

3. `actors/acl/core.py` parses the text again, and `effective_rules.py` adds the reach of each guest. `targets.py`
   computes who may reach which ports on this host.
4. `nft_table.py` translates that into nftables. On the member `db`, the rule `{from: ada, to: db, ports: ssh}`
   becomes a jump for TCP port 22 to a chain that accepts the addresses of `ada`.
"""
