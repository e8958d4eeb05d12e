"""The tables that smegmesh loads into nftables (`nftables.py`), and the firewalls of other programs.

Docker starts on a host that shares a network, and sets up a firewall that drops forwarded packets:

1. `smeg/edges/netlink/host_watch.py` hears from the kernel that nftables has changed, and wakes the Host actor.
2. `firewall_chains.py` reads the other programs' chains, and finds a chain that drops by default.
3. `opening.py` inserts accept rules for the mesh (`firewall_rules.py`).
4. `direct_access.py` reports the rules with which Docker still drops the packets for a shared container.
"""
