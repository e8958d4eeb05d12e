"""A mesh's WireGuard interface: what it should look like, the steps that lead there, and what its tunnels then do.

A peer joins the mesh. On each other member, the WireGuard device actor runs `controller.py`:

1. `interface_planner.py` gets the new members, and notes that the last plan is outdated.
2. `smeg/paths` chooses the path to the newcomer.
3. `desired_state.py` makes a WireGuard peer and routes of that path. `planned_peers.py` keeps the peers of all members
   that the change does not concern.
4. `plan.py` compares the changed peers with the interface, and `interface.py` has a backend apply the operations.
5. `handshakes.py` starts the tunnel. `monitor.py` watches whether it answers, and `meter.py` measures it.
"""
