"""Routes to prefixes through other members, across any number of meshes. `docs/internals/protocol.md` has the rules.

Two bridges lead to another mesh, and one of them dies:

1. `core.py` gets `LivenessChanged`, and `received_advertisements.py` leaves out the routes of the dead bridge.
2. `path_vector.py` takes those of the other bridge at once, because they are as short. Before a longer route it would
   wait a second, so that no packet loops.
3. `RoutesChanged` has the WireGuard device actor move the prefix to the other bridge's tunnel. The nodes at the far end
   choose the same bridge without being asked (`smeg/model/routes/load_balancing.py`).
4. If this node is a bridge itself, `AdvertisementsChanged` has it publish the new route in its other meshes.

IPv4 addresses and shared networks stay within one mesh (`mesh_ipv4.py`).
"""
