"""Indexes the limits that admins have signed (`smeg/model/settings/limits.py`), and finds the one of each node."""

from __future__ import annotations

from collections.abc import Iterable

from immutables import Map

from smeg.documents.keys import NodeKey
from smeg.documents.limits import UNLIMITED, Limit
from smeg.documents.records import CertifiedNode
from smeg.documents.removes import AdminDocument, SettingPart
from smeg.membership.chain import Chain
from smeg.membership.replica import Replica
from smeg.model.settings.limits import Holder, holder_in, merged_limit
from smeg.model.settings.merged_state import merged_state_of

_StorageKey = NodeKey


class MemberLimits:
    def __init__(self, replica: Replica, chain: Chain) -> None:
        self._replica = replica
        self._chain = chain
        self._holders: Map[_StorageKey, Holder] = Map()
        self._documents: Map[Holder, tuple[AdminDocument, ...]] = Map()
        self._limits: Map[Holder, Limit] = Map()

    def copy_from(self, other: MemberLimits) -> None:
        """Start from the state of another object: see `DocumentStore.fork`."""
        self._holders = other._holders
        self._documents = other._documents
        self._limits = other._limits

    def update(self, changed: Iterable[_StorageKey]) -> set[NodeKey]:
        """Process the documents under these storage keys. Returns the nodes whose limits may have changed."""
        holders = {holder for key in changed if (holder := self._reindex(key)) is not None}
        affected = {NodeKey(holder.node) for holder in holders if holder.node}
        if invites := {holder.invite for holder in holders if not holder.node}:
            affected |= {each.node for each in self._chain.credentials.values() if each.joined_with in invites}
        return affected

    def _reindex(self, key: _StorageKey) -> Holder | None:
        document = self._replica.admin_documents.get(key)
        holder = holder_in(document.setting) if isinstance(document, SettingPart) else self._holders.get(key)
        if holder is None:
            return None
        documents = tuple(each for each in self._documents.get(holder, ()) if each.node != key)
        if isinstance(document, SettingPart):
            documents = (*documents, document)
            self._holders = self._holders.set(key, holder)
        else:
            self._holders = self._holders.delete(key)
        if documents:
            self._documents = self._documents.set(holder, documents)
            self._limits = self._limits.set(holder, merged_limit(merged_state_of(holder.setting, documents)))
        else:
            self._documents, self._limits = self._documents.delete(holder), self._limits.delete(holder)
        return holder

    def of(self, certified: CertifiedNode) -> Limit:
        """The node's own limit, or else that of its invitation."""
        if self._limits and (limit := self._limits.get(self._holder_for(certified))) is not None:
            return limit
        # A token can reach a peer before the setting does, so the invitation repeats the end.
        invite = self._chain.invitation(certified.joined_with)
        return UNLIMITED if invite is None or invite.ends is None else Limit(ends=invite.ends, since=invite.serial)

    def proof(self, certified: CertifiedNode) -> list[bytes]:
        """The raw documents of a node's limit, after the certificates of their admins."""
        documents = sorted(self._documents.get(self._holder_for(certified), ()), key=lambda each: each.node)
        return list(dict.fromkeys(raw for each in documents for raw in self._chain.with_issuers(each)))

    def _holder_for(self, certified: CertifiedNode) -> Holder:
        own = Holder.of(certified)
        return own if own in self._limits else Holder(own.invite)
