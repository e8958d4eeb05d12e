"""Keeps a node in touch with the peers that admins have put out of the mesh, for as long as that can be undone.

An eviction's date is its signer's word. So this node notes in the manifest when it saw a peer go, by its own clock.
`undo_calls.py` builds the messages.
"""

from collections.abc import Callable, Iterable, Mapping
from math import inf
from random import Random

from actors.membership.undo_calls import Asking, callable_peers, tell
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminDocument
from smeg.model.membership.members import Members
from smeg.model.storage.dormancy import DORMANT_SECONDS
from smeg.model.storage.manifest import EvictionTimes
from smeg.util.schedule import Schedule


class EvictedPeers:
    """The peers that this node has seen become evicted or orphaned. `wall` is Unix time."""

    def __init__(self, own: NodeKey, store: DocumentStore, saved: EvictionTimes) -> None:
        self._own = own
        self._store = store
        self.times = saved
        self._seen: Mapping[NodeKey, AdminDocument] | None = None
        self._admin_changes = store.replica.admin_changes

    def update(self, before: Members, wall: int) -> list[NodeKey]:
        """Compare the store with the earlier members. Returns the peers whose eviction has become void. They may
        be orphans, if they have adopted a certificate from the same admin."""
        store = self._store
        if store.replica.admin_documents is self._seen:
            return []
        self._seen = store.replica.admin_documents

        returned = [] if store.replica.admin_changes is self._admin_changes else self.not_evicted(wall)
        self._admin_changes = store.replica.admin_changes

        members = store.roster.members
        times = {peer: at for peer, at in self.times if is_put_out(store, peer)}
        missing = (peer for peer in before.peers if peer not in members)
        for peer in callable_peers(store, self._own, missing):
            if is_put_out(store, peer):
                times.setdefault(peer, wall)

        self.times = tuple(sorted(times.items()))
        return returned

    def not_evicted(self, wall: int) -> list[NodeKey]:
        return [peer for peer in self.ages(wall) if not self._store.roster.is_removed(peer)]

    def ages(self, wall: int) -> dict[NodeKey, int]:
        """The peers that may still be dormant, with the seconds since they went."""
        return {peer: wall - at for peer, at in self.times if wall - at < DORMANT_SECONDS}


class Reconnection:
    """The part of a running node: it asks while it is cut off, and tells the peers that return."""

    def __init__(
        self, own: NodeKey, store: DocumentStore, saved: EvictionTimes, random: Random, wall: Callable[[], int]
    ) -> None:
        self._own = own
        self._store = store
        self._random = random
        self._wall = wall
        self.evicted = EvictedPeers(own, store, saved)
        self._asking = Asking(own, store, random)

    def act(self, announced: Members, offline: frozenset[NodeKey], schedule: Schedule) -> list[m.Call]:
        """`announced` are the members before the latest changes of the store."""
        store = self._store
        own = self._own
        members = store.roster.members
        out: list[m.Call] = []
        if returned := self.evicted.update(announced, self._wall()):
            # A client leaves this to its peer, because there may be thousands of clients.
            if members.is_peer(own) or not self._has_online_peer(offline.union(returned)):
                out += tell(store, own, callable_peers(store, own, returned), self._random)

        ages = self.evicted.ages(self._wall())
        is_orphan = own not in members and is_put_out(store, own)
        is_cut_off = is_orphan or (bool(ages) and not self._has_online_peer(offline))
        if not is_cut_off:
            self._asking.reset()
        elif self._asking.poll_due(min(ages.values(), default=inf), schedule):
            # A member has its ordinary rounds with the other members.
            others: Iterable[NodeKey] = members.peers if is_orphan else ()
            out += self._asking.ask([*ages, *others])
        return out

    def _has_online_peer(self, offline: frozenset[NodeKey]) -> bool:
        """A client that acts as a peer for lack of others does not count: nobody outside its network can dial it."""
        members = self._store.roster.members
        others = (key for key in members.peers if key != self._own and key not in offline)
        return any(not members[key].record.client for key in others)


def is_put_out(store: DocumentStore, node: NodeKey) -> bool:
    """Whether a node is evicted or orphaned. The removal of an admin can undo both."""
    certified = store.roster.certified(node)
    if certified is None:
        return False
    return store.roster.is_evicted(certified) or store.roster.removals.is_orphaned(certified)
