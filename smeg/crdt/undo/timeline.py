"""Loads the documents from the journal into document stores: the mesh as it is, and as it was."""

from collections.abc import Iterable
from functools import cached_property

from smeg.crdt.document_store import DocumentStore
from smeg.crdt.inventory import Inventory
from smeg.crdt.store_views import inventory_of
from smeg.documents.certificates import AdminCertificate, Role
from smeg.documents.keys import NodeKey
from smeg.documents.signing import Kind, read
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError
from smeg.model.storage.journal import Past
from smeg.util.replacing import replace

_CACHED_DOCUMENTS, _CACHED_BYTES = 2**20, 2**28
"""The stores share most documents, which are thus verified only once."""


class Timeline:
    """The mesh as the node `own` knows it at the Unix time `wall`."""

    def __init__(self, mesh: str, own: NodeKey, past: Past, wall: int) -> None:
        self.mesh = mesh
        self.own = own
        self.past = replace(past, replaced=tuple(filter(_is_needed_once_replaced, past.replaced)))
        self.wall = wall
        self.verifier = Verifier(_CACHED_DOCUMENTS, _CACHED_BYTES)

    @cached_property
    def now(self) -> DocumentStore:
        return self._load(self.past.documents)

    @cached_property
    def then(self) -> DocumentStore | None:
        """None if the journal does not cover that time. It has no records, and so no members."""
        return None if self.past.then is None else self._load(self.past.then)

    @cached_property
    def inventory(self) -> Inventory:
        return inventory_of(self.now, self.wall)

    def _load(self, documents: Iterable[bytes]) -> DocumentStore:
        store = DocumentStore(self.mesh, self.verifier)
        store.accept_documents(documents, self.wall)
        store.roster.expire(self.wall)
        return store

    def count_root_signatures(self) -> int:
        """The number of admins' certificates and decisions that the root key has signed since."""
        if self.then is None:
            return 0
        return len(_signed_by_root(self.now) - _signed_by_root(self.then))

    def may_lack_changes(self, admin_node: NodeKey) -> bool:
        """Whether this node was cut off at that time from a peer that may have known more. Without one, all that it
        may have missed is on the admin's own machine."""
        if not self.past.was_cut_off:
            return False
        # The thief may have evicted them since, and his own peers do not count.
        credentials = (self.then or self.now).chain.credentials.values()
        records = self.now.replica.records
        others = {each.node for each in credentials if each.role is Role.PEER} - {self.own, admin_node}
        return any(node in records and not records[node].client and not self._had_gone(node) for node in others)

    def _had_gone(self, node: NodeKey) -> bool:
        certified = self.now.roster.certified(node)
        was_evicted = certified is not None and self.then is not None and self.then.roster.is_evicted(certified)
        leave = self.now.replica.leaves.get(node)
        return was_evicted or (leave is not None and leave.at < self.past.time and self.now.roster.is_removed(node))


def _is_needed_once_replaced(raw: bytes) -> bool:
    """An undo takes admins' decisions from `then`. Their other versions are most of a journal, and slow to parse."""
    try:
        return read(raw).kind is not Kind.REMOVE
    except RemoteError:
        return False


def _signed_by_root(store: DocumentStore) -> set[bytes]:
    admins = {key: each for key, each in store.chain.issuers.items() if isinstance(each, AdminCertificate)}
    of_root = {key for key, each in admins.items() if each.key == each.root}
    decisions = {each.hash for each in store.replica.admin_documents.values() if each.by in of_root}
    return decisions | (admins.keys() - of_root)
