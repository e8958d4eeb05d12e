"""Integrates with this host's name resolution: resolv.conf, systemd-resolved and `/etc/hosts`.

`resolved.py` and `hosts_file.py` publish members' names, and `short_names.py` checks them for collisions.
`nameservers.py` and `upstream.py` find the host's DNS servers, and `dns_forwarder.py` forwards queries to them.
`direct_lookups.py` resolves names while the exit node is down.
"""
