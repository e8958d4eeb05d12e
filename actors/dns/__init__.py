"""Resolves the names of members, with four optional actors that each keep a copy of the zone (`smeg/dns/`).

- Owns: the DNS listeners, the registration with systemd-resolved, and the members' lines in `/etc/hosts`.
- Read first: `actor.py`.

`actor.py` is the host's DNS server, and `hosts_actor.py` writes `/etc/hosts` instead (`hosts_file.py`). `exit_actor.py`
serves devices and the users of an exit node, and `container_actor.py` containers.

A process looks up `web.home.smeg`:

1. `edges/dns_server.py` receives the query, and `query_routing.py` decides who answers it.
2. `responder.py` answers from the zone. A query for another server goes to `edges/dns_forwarder.py` instead.
3. The single-label name `web` resolves only if it meant nothing else on this host before (`short_names.py`).
"""
