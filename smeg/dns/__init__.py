"""Implements the DNS zone with the names of members, which the actors in `actors/dns/` serve (`docs/guides/dns.md`).

A member takes the alias `web`, and a process on another member looks it up:

1. The alias is part of the member's signed record. Each actor that keeps a `Zone` updates it (`zone_meshes.py`).
2. For `web.home.smeg`, `zone.py` finds the mesh, and `index.py` the member. `aliases.py` decides if several claim it.

Admins can add DNS records (`smeg/model/settings/dns_records.py`). `external_domains.py` decides which of them apply
outside the mesh's zone. `dns_messages.py` parses queries, and `exit_queries.py` filters those of an exit node's users.
"""
