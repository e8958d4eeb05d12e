"""Performs the I/O that several actors or programs share: the disk, WireGuard, netlink, firewalls and the system.

When a member is evicted, `disk/` saves the document, and `wireguard/` removes a tunnel. Neither knows what an eviction
is: they move bytes and apply operations, and the sans-I/O code decides. So tests and the simulator can replace the
edges with fakes, and keep all the logic.

`control.py` is the client of the daemon's control socket. The I/O of a single actor is in that actor's own `edges/`.
"""
