"""Rules that say which members reach what.

`reading` reads the file that people write, and `naming` checks its names and tests before an admin signs it
(`signed_rules`). `entities` lists the members, phones and networks, and `access` answers which of them reach each
other. From that, `differences` describes a change, and `enforcement` computes what one node lets in.
"""
