"""The network beneath the meshes: this host's addresses in it, and probes of other hosts.

A peer publishes a host name. `resolver.py` resolves the name in the background, and `addresses.py` finds out to which
of the addresses this host has a route.
"""
