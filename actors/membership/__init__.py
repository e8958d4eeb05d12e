"""Replicates the signed documents of a mesh by gossip, and derives the members from them.

When an eviction arrives from a neighbour:

1. `core.py` hands it to `document_store.py`, which verifies the signature and the signer's certificate chain
   (`chain.py`). `replica.py`, the CRDT, merges it.
2. `roster.py` marks the evicted node as removed, and `removals.py` finds the nodes whose admission depended on it.
3. `rumours.py` forwards the eviction to the other neighbours, and `snapshots.py` notifies this node's other actors.
4. A member that was offline misses the gossip, and fetches the eviction later by anti-entropy (`repair.py`).

`docs/internals/protocol.md` specifies the protocol.
"""
