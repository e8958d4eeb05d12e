"""Reconciles a mesh's WireGuard interface with its desired state, and monitors its tunnels.

A peer joins the mesh. On each other member, the WireGuard device actor runs `controller.py`:

1. `interface_planner.py` gets the new members, and notes that the desired state (the *plan*) is outdated.
2. `smeg/paths` chooses the path to the new peer.
3. `desired_state.py` turns that path into a WireGuard peer and routes. `planned_peers.py` keeps the unaffected peers.
4. `operations.py` compares the changed peers with the interface, and `interface.py` has a backend apply the operations.
5. `handshakes.py` starts the tunnel. `monitor.py` checks whether it answers, and `meter.py` measures it.
"""
