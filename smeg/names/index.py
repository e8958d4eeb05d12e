"""Finds the members of one mesh to which a label leads, and those that offer a service.

Three kinds of labels lead to a member:

- Its id. It follows from the node's key, so no other node can have it.
- Its alias. If several members claim an alias, it belongs to the one with the lowest key, dead or alive. So the death
  of a member does not free its alias.
- Its name, which can be chosen freely. It leads to the live member that had it first, unless it is also an alias.

Only members that have changed are indexed again. A label leads to a static client only if it leads to no
member (`device_names`). DNS messages are handled elsewhere.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from ipaddress import IPv6Address
from typing import Any

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.profile import LABEL, Service
from smeg.documents.records import Member
from smeg.membership.device_names import DeviceNames
from smeg.membership.name_conflicts import name_keepers
from smeg.model.members import Members

MOST = 16
"""members at most in an answer, if several share a name or offer a service. Those with the lowest keys are taken."""
ServiceKey = tuple[str, str]
"""The name and the protocol of a service."""


class MeshNames:
    """The labels of one mesh."""

    def __init__(self) -> None:
        self.members = Members()
        self.static_clients = DeviceNames()
        """The static clients for which these members vouch."""
        self._pruned: frozenset[NodeKey] = frozenset()
        self._ids: dict[str, NodeKey] = {}
        self._aliases: dict[str, set[NodeKey]] = {}
        self._names: dict[str, set[NodeKey]] = {}
        self._services: dict[ServiceKey, set[NodeKey]] = {}

    def take(self, members: Members) -> bool:
        """Set the members. Returns whether anything has changed."""
        old, new = self.members.table, members.table
        removed = [member for key, member in old.items() if new.get(key) is not member]
        added = [member for key, member in new.items() if old.get(key) is not member]
        for member in removed:
            self._forget(member)
        for member in added:
            self._index(member)
        self.members = members
        return bool(removed or added)

    def prune(self, pruned: frozenset[NodeKey]) -> bool:
        """Set the members that count as dead. Returns whether anything has changed."""
        before, self._pruned = self._pruned, pruned
        return pruned != before

    def called(self, label: str) -> tuple[NodeKey, ...]:
        """The members to which a label leads, lowest key first."""
        key = self._ids.get(label)
        if key is not None:
            return (key,)
        claimed = self._aliases.get(label)
        if claimed:
            return (min(claimed),)
        named = self._names.get(label, set())
        living = [key for key in named if key not in self._pruned]
        return tuple(sorted(name_keepers(self.members, living or named))[:MOST])

    def has_label(self, label: str) -> bool:
        """Whether a label leads to any member or static client."""
        return bool(self.called(label) or self.static_clients_called(label))

    def offering(self, service: ServiceKey) -> tuple[NodeKey, ...]:
        return self._living(self._services.get(service, frozenset()))

    def protocols(self) -> set[str]:
        """The protocols of all services that members offer."""
        return {protocol for _, protocol in self._services}

    def canonical(self, key: NodeKey) -> str:
        """The best label that leads only to this member."""
        record = self.members[key].record
        if record.profile.alias and self.called(record.profile.alias) == (key,):
            return record.profile.alias
        first = name_keepers(self.members, self._names.get(record.name, ())) == [key]
        return record.name if first and self.called(record.name) == (key,) else node_id(key)

    def static_clients_called(self, label: str) -> tuple[IPv6Address, ...]:
        """The static clients to which a label leads, if it leads to no member."""
        if self.called(label):
            return ()
        found = self.static_clients.called(label)
        return tuple(found[peer] for peer in self._living(found))

    def static_clients_of(self, label: str, peers: Collection[NodeKey]) -> tuple[IPv6Address, ...]:
        """The static clients with this name that belong to these peers."""
        found = self.static_clients.called(label)
        return tuple(found[peer] for peer in peers if peer in found)

    def static_client_labels(self, address: IPv6Address) -> tuple[str, ...]:
        """The labels that lead only to this static client: its name and, if that is not enough, a label of its peer.
        Empty if there is no static client at this address."""
        found = self.static_clients.at(address)
        if found is None:
            return ()
        peer, name = found
        alone = len(self.static_clients.called(name)) == 1 and not self.called(name)
        return (name,) if alone else (name, self.canonical(peer))

    def services(self, key: NodeKey) -> tuple[Service, ...]:
        return self.members[key].record.profile.services

    def labels(self) -> Iterator[str]:
        """All labels that lead to a member."""
        yield from self._ids
        yield from self._aliases
        yield from (name for name in self._names if name not in self._aliases)

    def chosen_labels(self) -> list[str]:
        """The labels that people have chosen: aliases and names."""
        return sorted({*self._aliases, *self._names})

    def _living(self, keys: Collection[NodeKey]) -> tuple[NodeKey, ...]:
        living = [key for key in keys if key not in self._pruned]
        return tuple(sorted(living or keys)[:MOST])

    def _index(self, member: Member) -> None:
        self._ids[node_id(member.key)] = member.key
        for table, label in self._entries(member):
            table.setdefault(label, set()).add(member.key)

    def _forget(self, member: Member) -> None:
        del self._ids[node_id(member.key)]
        for table, label in self._entries(member):
            table[label].discard(member.key)
            if not table[label]:
                del table[label]

    def _entries(self, member: Member) -> Iterator[tuple[dict[Any, set[NodeKey]], Any]]:
        """The tables that contain a member, except `_ids`, and its key in each of them."""
        record = member.record
        if record.profile.alias:
            yield self._aliases, record.profile.alias
        # The name in another node's record can be any text.
        if LABEL.fullmatch(record.name):
            yield self._names, record.name
        for service in record.profile.services:
            yield self._services, service.name_and_protocol
