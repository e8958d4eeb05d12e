"""The effects of evictions, ended invitations and removed admins on other nodes than the evicted ones.

A node is *orphaned* if its admission is void, or that of a node in the chain that admitted it. `roster` makes its
verdicts from this.
"""

from __future__ import annotations

from collections.abc import Iterable

from immutables import Map

from smeg.documents.admin_documents import is_expiry
from smeg.documents.certificates import InviteCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import PREFIX_BYTES, CertifiedNode
from smeg.documents.removes import AdminDocument, Confirmation, Revocation
from smeg.membership.admins import Admins
from smeg.membership.chain import Chain
from smeg.membership.replica import Replica


class Removals:
    def __init__(self, replica: Replica, chain: Chain, admins: Admins) -> None:
        self._replica = replica
        self._chain = chain
        self._admins = admins
        self._admin_changes = replica.admin_changes
        self._applied: Map[NodeKey, AdminDocument] = Map()
        """The documents of admins at the last `update`."""
        self._confirmed: frozenset[bytes] = frozenset()
        """The first 8 bytes of the keys of all nodes that admins have confirmed."""
        self._closing: Map[bytes, Map[NodeKey, Revocation]] = Map()
        """By invite and key: the revocations that end the invite for all users that they do not list."""
        self._orphan_cache: Map[bytes, bool] = Map()

    def copy_from(self, other: Removals) -> None:
        """Continue where the removals of a forked replica are."""
        self._admin_changes, self._applied, self._confirmed = other._admin_changes, other._applied, other._confirmed
        self._closing, self._orphan_cache = other._closing, other._orphan_cache

    def update(self, changed: Iterable[NodeKey]) -> set[NodeKey]:
        """The documents under these keys have changed in the replica. Returns the nodes that have to be judged
        again."""
        keys = [key for key in changed if self._replica.admin_documents.get(key) is not self._applied.get(key)]
        affected = self._apply(keys) if keys else set()
        if self._admin_changes is not self._replica.admin_changes:
            # The admin in an admin change may have let in any node, and may have evicted any node.
            self._admin_changes = self._replica.admin_changes
            affected |= set(self._replica.records)
        return affected

    def _apply(self, keys: list[NodeKey]) -> set[NodeKey]:
        old = [self._applied[key] for key in keys if key in self._applied]
        new = [self._replica.admin_documents[key] for key in keys if key in self._replica.admin_documents]
        invites = set[bytes]()
        for document in old:
            self._applied = self._applied.delete(document.node)
            if isinstance(document, Revocation) and document.closed:
                invites.add(document.invite)
                self._closing = self._closing.set(document.invite, self._closing[document.invite].delete(document.node))
        for document in new:
            self._applied = self._applied.set(document.node, document)
            if isinstance(document, Revocation) and document.closed:
                invites.add(document.invite)
                others = self._closing.get(document.invite, Map())
                self._closing = self._closing.set(document.invite, others.set(document.node, document))
        self._orphan_cache = Map()
        affected = {document.subject for document in (*old, *new)}.union(*map(self._chain.users, invites))
        if any(isinstance(document, Confirmation) for document in (*old, *new)):
            affected |= self._update_confirmed()
        # This includes all nodes that rest on an evicted countersigner, however far below. Nodes between them may have
        # no record.
        return affected | self._chain.descendants(affected)

    def _update_confirmed(self) -> set[NodeKey]:
        """Returns the nodes that are confirmed now and were not before, or the other way round."""
        lists = (each.members for each in self._applied.values() if isinstance(each, Confirmation))
        before, self._confirmed = self._confirmed, frozenset[bytes]().union(*lists)
        differing = before ^ self._confirmed
        return {node for node in self._replica.records if node[:PREFIX_BYTES] in differing}

    def is_orphaned(self, certified: CertifiedNode) -> bool:
        """Whether a node, or any node on which it rests, was cut off by a revocation or an admin change. The answer is
        cached until an admin signs anything."""
        if not self._replica.admin_documents:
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

        1. The admin that issued its invite or certificate was removed, and that document does not stay valid.
        2. Its invite was ended, and the node is not listed as staying.
        3. The peer that countersigned was evicted, and the node is not listed as staying.
        """
        if not self._is_issuer_valid(certified):
            return True
        if any(self._shuts_out(revocation, certified) for revocation in self._closing_invite_of(certified)):
            return True
        above = certified.parent
        return above is not None and any(
            eviction.ends(above) and not eviction.keeps(certified.node)
            for eviction in self._replica.evictions(above.node)
        )

    def _is_issuer_valid(self, certified: CertifiedNode) -> bool:
        return self._admins.is_in_force(certified.admin, certified.signed_by_admin)

    def _closing_invite_of(self, certified: CertifiedNode) -> Iterable[Revocation]:
        return self._closing.get(certified.invite, Map()).values() if certified.invite is not None else ()

    def _shuts_out(self, revocation: Revocation, certified: CertifiedNode) -> bool:
        """If an invite has only expired, nodes that an admin has confirmed stay even if they are not listed: the admin
        that lists the users may have forgotten some, after its disk was restored."""
        if not revocation.shuts_out(certified):
            return False
        invite = self._chain.issuer(revocation.invite)
        expired = isinstance(invite, InviteCertificate) and is_expiry(revocation, invite)
        return not expired or not self.is_confirmed(certified.node)

    def is_confirmed(self, node: NodeKey) -> bool:
        """Whether an admin had seen a node as a member before the node's invite was overdrawn."""
        return node[:PREFIX_BYTES] in self._confirmed

    def is_invite_void(self, invite: bytes) -> bool:
        """Whether an admin has ended an invite, or has evicted a node that had used it. The holder of its token would
        only come back under another name."""
        documents = self._replica.admin_documents
        return any(isinstance(each, Revocation) and each.invite == invite for each in documents.values()) or any(
            # An eviction does not end an invite by which the node has come back later.
            eviction.serial >= certified.serial
            for certified in (self._chain.joined_with(invite) if documents else ())
            for eviction in self._replica.evictions(certified.node)
        )

    def against(self, certified: CertifiedNode) -> list[AdminDocument]:
        """The revocations and admin changes that concern a node, or a node on which it rests."""
        found: dict[NodeKey, AdminDocument] = {}
        changes: Iterable[AdminDocument] = ()
        for link in certified.with_ancestors():
            found |= {each.node: each for each in (*self._replica.evictions(link.node), *self._closing_invite_of(link))}
            if not self._is_issuer_valid(link):
                changes = self._replica.admin_changes.values()
        return [*(found[key] for key in sorted(found)), *changes]
