"""Chooses the path that packets take to each member. Begin with `choice.py`.

A user copies a file to a member behind NAT:

1. That member is at rest, so `choice.py` takes the relay that every node derives (`derived_paths.py`, `relays.py`).
2. `evidence/traffic.py` notices the packets, and `agreements/direct_paths.py` agrees with the member to send probes.
3. A probe is answered (`evidence/path_probes.py`). `member_endpoints.py` notes where, and both ends agree to move.
4. `states.py` puts that agreement into the member's state, and `choice.py` now takes the direct path.

If a tunnel falls silent, `diagnosis/` finds out why. `agreements/` runs in the Paths actor, and the rest in the
WireGuard device actor.
"""
