"""Rules that say which members reach what. A rule gets from the file into the kernel in these steps.

On the admin's machine, after `smeg-cli rules apply` has sent the text to the daemon:

1. `signed_rules.check` parses the YAML, looks up the id of each name, and runs the file's tests.
2. `smeg/local/mesh_rules.py` calls it, and signs the text and these ids as the mesh's setting `rules`.

Gossip takes the setting to all members, like any signed document. On each of them:

3. `actors/rules.py` parses the text again, and `access.targets` computes which addresses may reach which ports here.
4. `smeg/host/rules_filter.py` writes that for nftables. On the member `db`, the rule
   `{from: ada, to: db, ports: ssh}` becomes a jump for TCP port 22 to a chain that accepts the addresses of `ada`.

The files here:

    reading         the YAML text, and its mistakes
    hints           advice for names and files that are not understood
    services        protocols and ports
    entities        the members, phones and networks that rules can name
    signed_rules    the text together with the ids of its names
    based_on        whether a text may replace the present version
    access          who reaches what
    verdicts        whether one connection gets through, for `why` and the tests in a file
    expectations    runs these tests
    network_index   finds entities by their addresses
    senders         what the phones of this node reach over IPv4
    differences     describes a change of the rules in words
"""
