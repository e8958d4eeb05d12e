"""This host, apart from WireGuard and the state folder. Most files here ask one question of the kernel or of another
program, and can be read alone.

Docker starts on a host that shares a network, and sets up a firewall that drops forwarded packets:

1. `host_watch.py` hears from the kernel that nftables has changed, and wakes the Host actor.
2. `firewall_chains.py` reads the other programs' chains, and finds one that drops by default.
3. `firewalls.py` inserts accept rules for the mesh (`firewall_rules.py`). The programs `nft` and `iptables` are run by
   `commands.py`.
"""
