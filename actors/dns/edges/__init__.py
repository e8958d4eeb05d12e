"""Receives and forwards DNS queries, and integrates with systemd-resolved and `/etc/hosts`.

`dns_server.py` and `exit_dns.py` listen. `upstream.py` finds the host's DNS servers, and `dns_forwarder.py` forwards
queries to them. `resolved.py` and `hosts_file.py` publish members' names, `name_check.py` checks that they resolve, and
`short_names.py` checks them for collisions.
"""
