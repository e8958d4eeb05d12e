"""Selects the path to each member (direct, relayed or over TCP), and does NAT traversal. Begin with `choice.py`.

A user copies a file to a member behind NAT:

1. `choice.py` takes the default path, a relay that every node derives from the member list (`derived_paths.py`).
2. `evidence/traffic.py` notices the packets, and `agreements/direct_paths.py` agrees with the member on hole punching.
3. A probe is answered (`evidence/path_probes.py`). `member_endpoints.py` notes where, and both ends agree to switch.
4. `states.py` puts that agreement into the member's path state, and `choice.py` now takes the direct path.

`diagnosis/` explains dead tunnels. `agreements/` runs in the Paths actor, and the rest in the WireGuard device actor.
"""
