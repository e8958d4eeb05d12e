"""Rules that say which members reach what. A rule gets from the file into the kernel in these steps.

On the admin's machine, after `smeg-cli rules apply` has sent the text to the daemon:

1. `signed_rules.check` parses the YAML, looks up the id of each name, and runs the file's tests.
2. `smeg/local/admin/mesh_rules.py` calls it, and signs the text and these ids as the mesh's setting `rules`.

Gossip takes the setting to all members, like any signed document. On each of them:

3. `smeg/host/rules_core.py` parses the text again. `access.targets` computes who may reach which ports here.
4. `smeg/host/rules_filter.py` writes that for nftables. On the member `db`, the rule
   `{from: ada, to: db, ports: ssh}` becomes a jump for TCP port 22 to a chain that accepts the addresses of `ada`.
"""
