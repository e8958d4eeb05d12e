"""Fills a `DocumentStore` with the documents from disk. They are verified again, but not gossiped."""

from collections.abc import Callable

from smeg.crdt.document_store import DocumentStore
from smeg.crdt.store_changes import StoreChanges

LOAD_BATCH = 512
"""Documents that are parsed together. Parsing temporarily takes several times their final memory."""


def load_documents(
    store: DocumentStore,
    from_disk: list[bytes],
    wall: int,
    on_batch: Callable[[StoreChanges], object] = lambda changes: None,
) -> None:
    """This empties `from_disk`, to free its memory."""
    waiting: list[bytes] = []
    while from_disk:
        batch = from_disk[:LOAD_BATCH]
        del from_disk[:LOAD_BATCH]
        changes = store.accept_documents([*waiting, *batch], wall)
        on_batch(changes)
        waiting = changes.waiting

    # Expiry depends on whom all members have seen, according to their records, so it is evaluated after loading.
    store.roster.expire(wall)
