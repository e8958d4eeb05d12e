"""Reads the host's network state, and reconciles it with the desired state (the plan) from `actors/host/`.

Another tool deletes all policy routing rules while this host uses an exit node. Netlink wakes the Host actor, and:

1. `facts.py` reads the host's own networks. They are unchanged, and so is the plan.
2. `reconciler.py` applies the plan, in an order that lets no packet leak.
3. `tables.py` finds the nftables tables intact. Their kill switch has prevented leaks meanwhile.
4. `routing.py` compares the kernel's routes and rules with the plan, and adds the missing rules.
"""
