"""Inspects and probes the underlay, the IP network that carries the tunnels.

`addresses.py` finds this host's addresses and routes. `remote_hosts.py` resolves host names, which `resolver.py`
caches. `nat64.py` lets IPv6-only hosts reach IPv4 endpoints. The other modules send probes or sample traffic.
"""
