"""Implements the membership CRDT: the signed add set and remove set, and the members that follow from them.

The Membership actor (`actors/membership/`) gossips the documents. When it gets an eviction:

1. `document_store.py` verifies the signature and the signer's certificate chain (`chain.py`).
2. `replica.py`, the CRDT itself, merges the document.
3. `roster.py` marks the evicted node as removed, and `removals.py` finds the nodes whose admission depended on it.

`repair.py` finds the differences between two replicas, and `garbage_collection.py` the documents that may be dropped.
`history.py` and `inventory.py` derive the audit log, and the list of everything that has access.
"""
