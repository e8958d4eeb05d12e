"""The real world: daemons with real WireGuard in network namespaces.

Start with `hosts.py`, which makes a host from `namespaces.py` and `processes.py`.
`stage.py` lets scripts play here, and `limits.py` lists what this machine cannot do.
"""
