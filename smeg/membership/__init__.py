"""Membership of a mesh: its signed documents, the members that follow from them, and the gossip that spreads them.

An eviction arrives from a neighbour:

1. `core.py` hands it to `document_store.py`, which checks the signature, and that the signer's certificates lead to the
   mesh's root key (`chain.py`). `replica.py` stores it.
2. `roster.py` gives the evicted node the verdict `removed`, and `removals.py` finds the nodes that go with it.
3. `rumours.py` passes the eviction on to the other neighbours, and the other actors get `MembersChanged`.
4. A member that was off misses the rumour. When it is back, its digest differs from its neighbours', and `repair.py`
   fetches the eviction.

`docs/internals/protocol.md` has the rules as users see them.
"""
