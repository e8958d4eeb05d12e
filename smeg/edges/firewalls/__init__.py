"""Loads smegmesh's nftables tables (`nftables.py`), and opens foreign firewalls for mesh traffic.

Docker starts on a subnet router, and sets up a firewall that drops forwarded packets:

1. `smeg/edges/netlink/host_watch.py` gets a netlink event about nftables, and wakes the Host actor.
2. `firewall_chains.py` reads the foreign chains, and finds one that drops by default.
3. `opening.py` inserts accept rules for the mesh (`firewall_rules.py`).
4. `direct_access.py` reports the rules with which Docker still drops packets for containers in a shared subnet.
"""
