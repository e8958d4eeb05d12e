"""The names of members, in DNS and in /etc/hosts. `docs/guides/dns.md` has the rules.

A member takes the alias `web`, and a program on another one looks it up:

1. The alias is part of the member's signed record. `actors/dns/actor.py` gets it in `FactsChanged`, and updates its
   `Zone` (`zone_meshes.py`).
2. `dns_messages.py` decodes the query for `web.home.smeg`. `zone.py` finds the mesh, and `index.py` the member.
3. `web` alone leads there only if it meant nothing else on this host before (`short_names.py`).

Admins give further names (`smeg/model/settings/dns_records.py`). `external_domains.py` decides
which of them count outside the mesh's zone, and `query_routing.py` who answers each query.

Where names are kept in /etc/hosts, `actors/dns/hosts_actor.py` has a zone, too, and `hosts_file.py` makes lines of it.
"""
