"""Finds out which members of a mesh are alive. It removes nobody from the mesh. `docs/internals/protocol.md` has the
terms.

A peer loses power. `core.py` passes messages and time to these parts:

1. Its observers miss its heartbeats, and ping it (`probes.py`, `monitored_member.py`). They ping other members, too, to
   rule out that their own link is down (`local_health.py`).
2. At the timeout they suspect it. When enough of them agree, `failure_detector.py` declares it dead.
3. `dissemination.py` floods that to all members, and `anti_entropy.py` repairs what the flood has missed.
4. On each member, `member_states.py` marks it as pruned, and the other actors get `LivenessChanged`.
5. When the peer is back, it hears of its death and refutes it with a higher incarnation.

If all that fails, the refresh finds it: the leader starts epochs (`leader.py`), and `epochs.py` prunes a member that
has answered none of the last three.

`smeg/model/timeouts.py` says why a node that is short of CPU declares no false failures.
"""
