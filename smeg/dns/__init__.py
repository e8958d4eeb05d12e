"""Resolves the names of members, by DNS and in /etc/hosts. `docs/guides/dns.md` describes the behaviour.

A member takes the alias `web`, and a process on another member looks it up:

1. The alias is part of the member's signed record. `actors/dns/actor.py` updates its `Zone` (`zone_meshes.py`).
2. `responder.py` decodes the query for `web.home.smeg`. `zone.py` finds the mesh, and `index.py` the member.
3. The single-label name `web` resolves only if it meant nothing else on this host before (`short_names.py`).

Admins can add DNS records (`smeg/model/settings/dns_records.py`). `external_domains.py` decides which of them apply
outside the mesh's zone, and `query_routing.py` who answers each query.

On hosts that use /etc/hosts instead, `actors/dns/hosts_actor.py` keeps a zone, and `hosts_file.py` renders it.
"""
