"""The plan of a mesh's WireGuard interface: what it should look like, and the steps that lead there.

`desired_state` computes the interface from the members, who is alive, and the routes. `plan` compares it with what the
interface looks like now and returns the operations in a safe order. `relays` works out through which peer a client is
reached. `trials` and `udp_tests` notice when tunnels do not answer. All of it is pure; `edges/wireguard` carries the
operations out.

If two members have the same WireGuard key or address, the one with the lower node key gets it. A member is reached at
an endpoint to which this host has a route. Nothing waits until a host name is resolved. A plan that gives one prefix to
two peers is refused.

Members that are pruned are removed from the interface, so no route leads into a dead tunnel. Their sessions are removed
with them, but the other end may keep using its old session for up to 15 s. So a peer that is new on the interface is
made to start a handshake at once (`actors/device_handshakes.py`).

Start with `desired_state.py` and `plan.py`.
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
