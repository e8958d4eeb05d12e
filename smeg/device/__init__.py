"""A mesh's WireGuard interface: what it should look like, and the steps that lead there.

`smeg/tunnels/controller.py` decides when, and `smeg/edges/wireguard` carries the steps out. In reading order:

| What | Files |
|---|---|
| the messages about the mesh, collected | `interface_planner.py` |
| the peers, addresses and routes that the interface should have | `desired_state.py` |
| the operations that lead there | `plan.py` |
| the interface that gets them, and its cache | `interface.py`, `interface_model.py` |
| the relay of each client, and what happens when it dies | `relays.py` |
| the path to each member | `derived_paths.py`, `hops.py` |
| the endpoint of each member; when the next one is tried | `member_endpoints.py`, `trials.py` |
| the table and the MTU of each route | `recursive_routes.py`, `route_sizes.py` |
| the paths that an earlier daemon has left | `inherited_paths.py` |
| a former WireGuard key, of a member and of this node | `former_keys.py`, `former_interface.py` |
| whether the host has to forward; when another program has changed it | `host_forwarding.py`, `link_watch.py` |
| the name of an interface; its file for wg-quick | `interface_names.py`, `wg_quick.py` |
| the descriptors that wake the actor | `descriptors.py` |

The folder `older` has the paths to members of older versions.
"""
