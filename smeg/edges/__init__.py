"""Performs all I/O of the daemon: sockets, WireGuard, the disk, and the host's network configuration.

When a member is evicted, the update arrives through `gossip`, `disk` saves it, and `wireguard` removes a tunnel. None
of the three knows what an eviction is: they move bytes and apply operations, and the sans-I/O packages decide. So tests
and the simulator can replace this package with fakes, and keep all the logic.

`as_root` is the privileged helper of a daemon that has dropped root.
"""
