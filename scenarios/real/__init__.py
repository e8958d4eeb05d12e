"""The real world: daemons with real WireGuard in network namespaces.

A script with `power-off: leader` is played here:

1. `limits.py` finds out whether this machine can do what the script needs.
2. `testbed.py` makes a namespace for each host (`hosts.py`), and `mesh_builder.py` has the daemons join by tokens.
3. `actions.py` has `real_host.py` take the leader's link down, kill its daemon, and delete its interfaces.
4. `views.py` asks each other daemon twice a second whom it thinks alive, and the checks judge these answers.
"""
