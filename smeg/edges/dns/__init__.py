"""Reads how this host resolves names, and looks names up. The daemon's DNS servers are in `actors/dns/`.

`nameservers.py` reads the configured servers, and `local_servers.py` finds those that run on this host.
`host_resolver.py` resolves as applications do, and `direct_lookups.py` past an exit node that may be down.
"""
