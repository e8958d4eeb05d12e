"""Rules that say which members reach what. A rule gets from the file into the kernel in these steps.

On the admin's machine, after `smeg-cli rules apply` has sent the text to the daemon:

1. `reading.read` parses the YAML.
2. `signed_rules.check` replaces names by ids, and runs the file's tests.
3. `smeg/local/mesh_rules.py` signs the result as a setting of the mesh. Gossip takes it to all members.

On every member:

4. `actors/rules.py` gets the setting in `AuthorityChanged`.
5. `access.targets` computes which addresses may reach this host.
6. `smeg/edges/wireguard/rules_table.py` writes that into nftables.

`entities` lists the members, phones and networks, `services` has the ports, and `differences` describes a change.
"""
