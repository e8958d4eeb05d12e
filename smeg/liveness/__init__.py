"""Finds out which members of a mesh are alive. It removes nobody from the mesh. `docs/liveness.md` has the terms.

- `core`: the core of the Heartbeat actor. It passes messages and time to the files below.

The failure detector finds a dead member within seconds:

- `failure_detector`: from missing heartbeats to a declared death. Start here.
- `probes`, `watched_member`: timeouts and pings, for all watched members and for one.
- `local_health`: the test of this node's own line.
- `beat_schedule`, `beat`: when heartbeats are sent, and their format.
- `dissemination`, `member_states`: floods and refutes state updates; which update wins.
- `flap_damping`, `false_death_alarm`: repeated false reports.
- `anti_entropy`: repairs what floods have missed.
- `isolation`: partitions, and clients whose peers are silent.

The refresh finds it even if the failure detector does not:

- `leader`: who leads, and when an epoch starts.
- `epochs`, `refresh`: spreads the answers and prunes silent members; stores and encodes the answers.

Both use `recipients` (who gets which message), `reports` (messages to other actors) and `detection` (the settings).
The Gossip actor runs `watched_links` (dials again when a connection ends) and `line_times` (finds slow lines).
"""
