"""The effects of leaves, evictions and removed admins: which memberships and invitations they end.

A node is *removed* if it has left or was evicted. It is *orphaned* if its admission is void, or that of a node in the
chain that admitted it. `roster` makes its verdicts from this.
"""

from __future__ import annotations

from collections.abc import Iterable

from immutables import Map

from smeg.documents.admin_documents import is_expiry
from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES, CertifiedNode
from smeg.documents.removes import Confirmation, Eviction
from smeg.membership.admins import Admins
from smeg.membership.chain import Chain
from smeg.membership.replica import Replica


class Removals:
    def __init__(self, replica: Replica, chain: Chain, admins: Admins) -> None:
        self._replica = replica
        self._chain = chain
        self._admins = admins
        self._admin_changes = replica.admin_changes
        self._evicts: Map[NodeKey, Eviction] = Map()
        """Like `_admin_changes`, as they were at the last `update`."""
        self._confirmed: frozenset[bytes] = frozenset()
        """The first 8 bytes of the keys of all nodes that admins have confirmed."""
        self._invite_ends: Map[bytes, frozenset[NodeKey]] = Map()
        """By invite: the keys of the evicts that end it and list which of its other users stay."""
        self._orphan_cache: Map[bytes, bool] = Map()

    def copy_from(self, other: Removals) -> None:
        """Continue where the removals of a forked replica are."""
        self._admin_changes, self._evicts, self._confirmed = other._admin_changes, other._evicts, other._confirmed
        self._invite_ends, self._orphan_cache = other._invite_ends, other._orphan_cache

    def update(self, changed: Iterable[NodeKey]) -> set[NodeKey]:
        """The documents under these keys have changed in the replica. Returns the nodes that have to be judged
        again."""
        affected: set[NodeKey] = set()
        keys = [key for key in changed if self._replica.evicts.get(key) is not self._evicts.get(key)]
        if keys:
            affected |= self._apply_evicts(keys)
        if self._admin_changes is not self._replica.admin_changes:
            # The admin in an admin change may have let in any node, and may have evicted any node.
            self._admin_changes = self._replica.admin_changes
            affected |= set(self._replica.records)
        return affected

    def _apply_evicts(self, keys: list[NodeKey]) -> set[NodeKey]:
        evicts = self._replica.evicts
        old_and_new = [each[key] for each in (self._evicts, evicts) for key in keys if key in each]
        affected = self._end_invites(keys) | {evict.evicted for evict in old_and_new}
        self._orphan_cache = Map()
        for key in keys:
            self._evicts = self._evicts.set(key, evicts[key]) if key in evicts else self._evicts.delete(key)
        if any(isinstance(evict, Confirmation) for evict in old_and_new):
            lists = (evict.admitted for evict in self._evicts.values() if isinstance(evict, Confirmation))
            before, self._confirmed = self._confirmed, frozenset[bytes]().union(*lists)
            differing = before ^ self._confirmed
            affected |= {node for node in self._replica.records if node[:PREFIX_BYTES] in differing}
        # This includes all nodes that rest on an evicted countersigner, however far below. Nodes between them may have
        # no record.
        return affected | self._chain.descendants(affected)

    def _end_invites(self, keys: Iterable[NodeKey]) -> set[NodeKey]:
        """Note which invites are ended by new evicts. Returns all nodes that ever came in by these invites."""
        invites: set[bytes] = set()
        for key in keys:
            before, after = self._evicts.get(key), self._replica.evicts.get(key)
            if before is not None and before.closed:
                invites.add(before.invite)
                self._invite_ends = self._invite_ends.set(before.invite, self._invite_ends[before.invite] - {key})
            if after is not None and after.closed:
                invites.add(after.invite)
                self._invite_ends = self._invite_ends.set(
                    after.invite, self._invite_ends.get(after.invite, frozenset()) | {key}
                )
        return set().union(*map(self._chain.users, invites))

    def is_removed(self, certified: CertifiedNode) -> bool:
        """Whether a node has left under its present certificate, or was evicted."""
        if any(evict.ends_invite(certified.joined_with) for evict in self._replica.evictions(certified.node)):
            return True
        return not self._replica.present(certified.node, lambda _: certified.serial)

    def is_orphaned(self, certified: CertifiedNode) -> bool:
        """Whether a node, or any node on which it rests, was cut off by an evict or an admin change. The answer is kept
        by credential until the next evict."""
        if not self._replica.evicts:
            return False
        unknown: list[CertifiedNode] = []
        orphaned = False
        for link in certified.with_ancestors():
            known = self._orphan_cache.get(link.credential)
            if known is not None:
                orphaned = known
                break
            unknown.append(link)
        for link in reversed(unknown):
            orphaned = orphaned or self._is_admission_void(link)
            self._orphan_cache = self._orphan_cache.set(link.credential, orphaned)
        return orphaned

    def _is_admission_void(self, certified: CertifiedNode) -> bool:
        """Whether the admission of a node is void, without regard to the nodes on which it rests. There are three
        reasons:

        1. The admin that issued its invite or certificate was removed, and the admin change does not keep that
        document.
        2. An evict has ended its invite, and does not list the node as staying.
        3. The peer that countersigned was evicted, and the evict does not list the node as staying.
        """
        if not self._admins.is_in_force(certified.admin, certified.invite or certified.certificate):
            return True
        if certified.invite is not None:
            ended = self._invite_ends.get(certified.invite, ())
            if any(self._shuts_out(self._replica.evicts[key], certified) for key in ended):
                return True
        above = certified.parent
        return above is not None and any(
            certified.node[:PREFIX_BYTES] not in evict.admitted
            for evict in self._replica.evictions(above.node)
            if above.serial <= evict.serial or evict.ends_invite(above.joined_with)
        )

    def _shuts_out(self, evict: Eviction, certified: CertifiedNode) -> bool:
        """Whether an evict ends the invite of a node and does not let it stay. If the invite had expired, nodes that an
        admin has confirmed stay all the same: the admin that lists the users may have forgotten some, after its disk
        was restored."""
        if not evict.shuts_out(certified):
            return False
        invite = self._chain.issuer(evict.invite)
        expired = isinstance(invite, InviteCertificate) and is_expiry(evict, invite)
        return not expired or not self.is_confirmed(certified.node)

    def is_confirmed(self, node: NodeKey) -> bool:
        """Whether an admin had seen a node as a member before the node's invite was overdrawn."""
        return node[:PREFIX_BYTES] in self._confirmed

    def is_invite_void(self, invite: bytes) -> bool:
        """Whether an admin has ended an invite, or has evicted a node that had used it. The holder of its token would
        only come back under another name."""
        evicts = self._replica.evicts
        return any(evict.ends_invite(invite) for evict in evicts.values()) or any(
            # An evict does not end an invite by which the node has come back later.
            evict.serial >= certified.serial
            for certified in (self._chain.standings_by_invite(invite) if evicts else ())
            for evict in self._replica.evictions(certified.node)
        )

    def against(self, certified: CertifiedNode) -> list[Eviction]:
        """The evicts and admin changes that concern a node, or a node on which it rests."""
        found: dict[NodeKey, Eviction] = {}
        changes: Iterable[Eviction] = ()
        for link in certified.with_ancestors():
            ended = self._invite_ends.get(link.invite, ()) if link.invite is not None else ()
            evicts = (*self._replica.evictions(link.node), *(self._replica.evicts[key] for key in ended))
            found.update({evict.node: evict for evict in evicts})
            if not self._admins.is_in_force(link.admin, link.invite or link.certificate):
                changes = self._replica.admin_changes.values()
        return [*(found[key] for key in sorted(found)), *changes]
