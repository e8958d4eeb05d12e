"""Reconciles a mesh's WireGuard interface with its desired state, and monitors its tunnels.

- Owns: one interface with its peers and routes, the path of each tunnel, and the user's hooks.
- Read first: `core.py`.

A peer joins the mesh. On each other member:

1. `interface_planner.py` gets the new members, and notes that the desired state (the *plan*) is outdated.
2. `smeg/paths/choice.py` chooses the path to the new peer, and `smeg/paths/desired_state.py` turns it into a WireGuard
   peer and routes. `planned_peers.py` keeps the unaffected peers.
3. `smeg/model/tunnels/operations.py` compares the changed peers with the interface, and `interface.py` has a backend
   apply the operations.
4. `handshakes.py` starts the tunnel. `monitor.py` checks whether it answers, and `meter.py` measures it.

`probing/` tests which paths work, and `diagnosis/` explains a silent tunnel. `status` calls this actor `device`.
"""
