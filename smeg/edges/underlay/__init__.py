"""Inspects and probes the underlay, the IP network that carries the tunnels.

`addresses.py` finds this host's addresses and routes, `resolver.py` resolves members' host names in the background, and
`nat64.py` lets IPv6-only hosts reach IPv4 endpoints. The other modules probe by ICMP, TCP, UDP and DNS, or sample
traffic.
"""
