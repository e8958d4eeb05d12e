"""A mesh's WireGuard interface: what it should look like, and the steps that lead there. `edges/wireguard` carries them
out, and `smeg/tunnels` watches the result. Start with `desired_state.py` and `plan.py`.

| Behaviour | Files |
|---|---|
| the peers, addresses and routes that the interface should have | `desired_state.py`, `interface_planner.py` |
| the operations that lead there, and when they are applied | `plan.py`, `interface.py`, `plan_throttle.py` |
| the relay of each client, and the path to each member | `relays.py`, `derived_paths.py`, `hops.py` |
| the endpoint of each member, and the next one if it is silent | `member_endpoints.py`, `trials.py` |
| the table and the MTU of each route | `recursive_routes.py`, `route_sizes.py` |
| the paths that an earlier daemon has left | `inherited_paths.py` |
| a former WireGuard key, of a member and of this node | `former_keys.py`, `former_interface.py` |
| forwarding and packet filters of the host | `host_forwarding.py` |
| the name of an interface; its file for `wg-quick` | `interface_names.py`, `wg_quick.py` |
| an interface in memory; the descriptors that wake the actor | `interface_model.py`, `descriptors.py` |

If two members have the same WireGuard key or address, the one with the lower node key gets it. Nothing waits until a
host name is resolved.

Members that are pruned are removed from the interface, so no route leads into a dead tunnel. Their sessions are removed
with them, but the other end may keep using its old session for up to 15 s. So a peer that is new on the interface is
made to start a handshake at once (`smeg/tunnels/handshakes.py`).
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
