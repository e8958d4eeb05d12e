"""Rules that say which members reach what. A rule gets from the file into the kernel in these steps.

On the admin's machine, after `smeg-cli rules apply` has sent the text to the daemon:

1. The Control actor checks the text (`request` in `smeg/answers/rules.py`), because it knows the names in all meshes.
2. For that, `signed_rules.check` parses the YAML (`reading`), finds the id of each name, and runs the file's tests.
3. `smeg/local/mesh_rules.py` signs the text and these ids as a setting of the mesh. Gossip takes it to all members.

On every member:

4. `actors/rules.py` gets the setting in `AuthorityChanged`, and parses the text again.
5. `access.targets` computes which addresses may reach this host.
6. `smeg/edges/wireguard/rules_table.py` writes that into nftables.

`entities` lists the members, phones and networks, `services` has the ports, and `differences` describes a change.
"""
