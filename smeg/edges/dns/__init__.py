"""How this host looks up names: its DNS servers, systemd-resolved and `/etc/hosts`.

`resolved.py` and `hosts_file.py` give the host the names of members. `nameservers.py` finds the host's own servers, and
`dns_forwarder.py` passes queries on to them. `upstream.py` finds the servers behind the host's own resolver.
"""
