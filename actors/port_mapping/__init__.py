"""Keeps this host's gossip and WireGuard ports forwarded on its NAT router, by PCP, NAT-PMP or UPnP.

- Owns: the port mappings, and the worker thread that talks to the router.
- Read first: `actor.py`.

`smeg/edges/port_mapping/` implements the three protocols.
"""
