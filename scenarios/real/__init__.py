"""Implements the real testbed: daemons with real WireGuard in network namespaces.

For a script with `power-off: leader`:
1. `limits.py` probes whether this kernel has the features that the script needs.
2. `testbed.py` creates a namespace for each host (`hosts.py`), and `mesh_builder.py` has the daemons join with tokens.
3. `actions.py` has `real_host.py` take the leader's link down, kill its daemon, and delete its interfaces.
4. `views.py` polls the other daemons twice a second for their views of liveness, which the checks evaluate.
"""
