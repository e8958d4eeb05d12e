"""Reads a host, and changes it to its plan (`smeg/host/`).

Another program deletes all routing rules while this host uses an exit. The Host actor is woken, and:

1. `facts.py` reads the host's own networks. They are the same, and so is the plan.
2. `reconciler.py` applies the plan, in an order in which no packet finds a gap.
3. `tables.py` finds its tables of nftables in place. They have kept the traffic in meanwhile.
4. `routing.py` compares the kernel's routes and rules with the plan, and adds the missing rules.
"""
