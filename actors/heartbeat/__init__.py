"""Detects which members of a mesh have failed, in the style of SWIM and Rapid. It never removes a member from the mesh.

- Owns: the liveness of each member of one mesh, the leader, and the estimate of this node's own lag.
- Read first: `core.py`.

Hash rings assign each member a few *observers*, which monitor its heartbeats. When a peer loses power:

1. Its observers miss its heartbeats and ping it (`probes.py`, `monitored_member.py`). They also ping other members, to
   rule out that their own link is down (`local_health.py`).
2. At the timeout they suspect the peer. When a quorum of them agrees, `failure_detector.py` declares it dead.
3. `dissemination.py` floods that update to all members, and `anti_entropy.py` repairs what the flood has missed.
4. On each member, `member_states.py` marks the peer as pruned, and the other actors get `LivenessChanged`.
5. When the peer is back, it learns that it was declared dead, and refutes that with a higher incarnation number.

The fallback is a mesh-wide roll call in numbered rounds, the epochs. `leader.py` starts each epoch, and `epochs.py`
prunes a member that misses three in a row. `core.py` drives all these parts, and `smeg/model/timeouts.py` explains how
a node that is short of CPU avoids false positives.
"""
