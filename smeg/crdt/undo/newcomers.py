"""Finds the nodes that a stolen admin has invited, and that the undo of its changes does not reach.

Such a node is an orphan after the undo, unless another admin has renewed its certificate. The thief can make that
admin's daemon do so, with `rotate-key`. So it needs an eviction: from `recover`, or else from an admin that knows more
(`actors/mesh/admin/renewed_newcomers.py`).
"""

from smeg.crdt.document_store import DocumentStore
from smeg.documents.records import CertifiedNode

EVICTION_REASON = "invited by a lost or stolen admin"


class Admissions:
    """The nodes that had joined when the journal had the documents in `then`, each with its invitation."""

    def __init__(self, then: DocumentStore) -> None:
        self._known = {(each.node, each.joined_with) for each in then.chain.credentials.values()}

    def is_renewed_newcomer(self, certified: CertifiedNode) -> bool:
        return certified.original_invite is not None and (certified.node, certified.joined_with) not in self._known
