"""How this host looks up names: its DNS servers, systemd-resolved and `/etc/hosts`.

`resolved.py` and `hosts_file.py` give the host the names of members, and `resolved_fallback.py` finds the hosts on
which the former would do harm. `nameservers.py` finds the host's own servers, and `dns_forwarder.py` forwards queries
to them. `upstream.py` finds the servers behind the host's own resolver.
"""
