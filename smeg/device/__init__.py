"""A mesh's WireGuard interface: what it should look like, and the steps that lead there.

A peer joins the mesh. On each other member:

1. `interface_planner.py` gets the new members, and notes that the last plan is outdated.
2. `derived_paths.py` finds that the newcomer is reached directly; a client would be reached through its relay
   (`relays.py`). `member_endpoints.py` chooses one of the endpoints in its record.
3. `desired_state.py` makes a WireGuard peer and routes of that. `planned_peers.py` keeps the peers of all members that
   the change does not concern.
4. `plan.py` compares the changed ones with the interface, and `interface.py` has a backend apply the operations.
5. If no handshake follows, `trials.py` tries the newcomer's other endpoints in turn.

`smeg/tunnels/controller.py` decides when all this runs. `older` has the paths to members of older versions.
"""
