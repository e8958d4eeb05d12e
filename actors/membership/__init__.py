"""Replicates the signed documents of a mesh by gossip, and derives the members from them.

- Owns: the replica of one mesh's documents (`smeg/crdt/`), and so its members.
- Read first: `core.py`.

When an eviction arrives from a neighbour:

1. `core.py` hands it to `smeg/crdt/document_store.py`, which verifies and merges it, and recomputes the members.
2. `rumours.py` forwards the eviction to the other neighbours, and `snapshots.py` notifies this node's other actors.
3. A member that was offline misses the gossip, and fetches the eviction later by anti-entropy (`repair_rounds.py`).

`admission.py` answers a node that joins, and `state_transfer.py` sends it all documents.
If this node itself is evicted, `dormant.py` takes the place of `core.py`.
`docs/internals/protocol.md` specifies the protocol.
"""
