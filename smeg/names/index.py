"""Finds the members and addresses to which a label leads within one mesh, and the members that offer a service.

Four kinds of labels lead to a member, in this order:

- Its id. It follows from the node's key, so no other node can have it.
- A name that an admin has given. If its target is no member, the label leads to no other member or static client.
- Its alias. If several members claim an alias, it belongs to the one with the lowest key, dead or alive. So the death
  of a member does not free its alias. `smeg/names/aliases.py` has the exception for ephemeral members.
- Its name, which can be chosen freely. It leads to the live member that had it first, unless it is also an alias.

A label leads to a static client only if it leads to no member.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from ipaddress import IPv6Address
from typing import Any

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.profile import LABEL, Service
from smeg.documents.records import Member
from smeg.membership.device_names import DeviceIndex
from smeg.membership.name_conflicts import name_keepers
from smeg.model.membership.members import Members
from smeg.model.settings.dns_records import DnsRecord, Machine
from smeg.names.aliases import alias_holder

MAX_MEMBERS = 16
"""Members in an answer, if several share a name. The members with the lowest keys are taken."""
ServiceKey = tuple[str, str]
"""The name and the protocol of a service."""


class MeshNames:
    """The labels of the members and static clients of one mesh."""

    def __init__(self) -> None:
        self.members = Members()
        self.devices = DeviceIndex()
        """The static clients for which these members vouch."""
        self.given: Mapping[str, DnsRecord] = {}
        """The labels that admins have given."""
        self._pruned: frozenset[NodeKey] = frozenset()
        self._ids: dict[str, NodeKey] = {}
        self._aliases: dict[str, set[NodeKey]] = {}
        self._names: dict[str, set[NodeKey]] = {}
        self._services: dict[ServiceKey, set[NodeKey]] = {}

    def set_members(self, members: Members) -> bool:
        """Set the members, and index the changed ones again. Returns whether anything has changed."""
        changed = members.changed_since(self.members)
        removed = [self.members[key] for key in changed if key in self.members]
        added = [members[key] for key in changed if key in members]
        for member in removed:
            self._forget(member)
        for member in added:
            self._index(member)
        self.members = members
        return bool(removed or added)

    def set_pruned(self, pruned: frozenset[NodeKey]) -> bool:
        """Set the members that count as dead. Returns whether anything has changed."""
        before, self._pruned = self._pruned, pruned
        return pruned != before

    def members_named(self, label: str) -> tuple[NodeKey, ...]:
        """The members to which a label leads, lowest key first."""
        key = self._ids.get(label)
        if key is not None:
            return (key,)
        if label in self.given:
            target = self.given[label].target
            return (target,) if not isinstance(target, Machine) and target in self.members else ()
        claimed = self._aliases.get(label)
        if claimed:
            return (alias_holder(self.members, claimed, self._pruned),)
        named = self._names.get(label, set())
        alive = [key for key in named if key not in self._pruned]
        return tuple(sorted(name_keepers(self.members, alive or named))[:MAX_MEMBERS])

    def is_dead(self, key: NodeKey) -> bool:
        return key in self._pruned

    def offering(self, service: ServiceKey) -> tuple[NodeKey, ...]:
        """The live members with a service, however many. If all are dead, the dead ones."""
        return self._prefer_alive(self._services.get(service, frozenset()))

    def protocols(self) -> set[str]:
        """The protocols of all services that members offer."""
        return {protocol for _, protocol in self._services}

    def canonical(self, key: NodeKey) -> str:
        """The best label that leads only to this member."""
        return self._best_label(key, self._sole_holder)

    def canonical_labels(self, keys: Collection[NodeKey]) -> dict[NodeKey, str]:
        """`canonical` of many members. A name that a whole fleet shares is decided only once."""
        sole_holder = cache(self._sole_holder)
        return {key: self._best_label(key, sole_holder) for key in keys}

    def _best_label(self, key: NodeKey, sole_holder: Callable[[str], NodeKey | None]) -> str:
        record = self.members[key].record
        if record.profile.alias and self.members_named(record.profile.alias) == (key,):
            return record.profile.alias
        return record.name if sole_holder(record.name) == key else node_id(key)

    def _sole_holder(self, name: str) -> NodeKey | None:
        """The member that had a name first, if the name leads to it alone."""
        first = name_keepers(self.members, self._names.get(name, ()))
        return first[0] if len(first) == 1 and self.members_named(name) == (first[0],) else None

    def devices_named(self, label: str) -> tuple[IPv6Address, ...]:
        """The static clients to which a label leads, if it leads to no member."""
        if self.members_named(label) or label in self.given:
            return ()
        found = self.devices.addresses_named(label)
        return tuple(found[peer] for peer in self._prefer_alive(found)[:MAX_MEMBERS])

    def devices_of(self, label: str, peers: Collection[NodeKey]) -> tuple[IPv6Address, ...]:
        """The static clients with this name that belong to these peers."""
        found = self.devices.addresses_named(label)
        return tuple(found[peer] for peer in peers if peer in found)

    def device_labels(self, address: IPv6Address) -> tuple[str, ...]:
        """The labels that lead only to this static client: its name and, if that is not enough, a label of its peer.
        Empty if there is no static client at this address."""
        found = self.devices.at(address)
        if found is None:
            return ()
        peer, name = found
        is_unique = len(self.devices.addresses_named(name)) == 1 and self.devices_named(name)
        return (name,) if is_unique else (name, self.canonical(peer))

    def services(self, key: NodeKey) -> tuple[Service, ...]:
        return self.members[key].record.profile.services

    def labels(self) -> Iterator[str]:
        """All labels that lead to a member."""
        yield from self._ids
        yield from self._aliases
        yield from (name for name in self._names if name not in self._aliases)

    def chosen_labels(self) -> list[str]:
        """The labels that people have chosen: aliases, names, and given names. They come in that order, because a
        reverse lookup in the hosts file finds the first label of an address."""
        labels = {*self._aliases, *self._names, *self.given}
        return sorted(labels, key=lambda label: (label in self.given, label not in self._aliases, label))

    def _prefer_alive(self, keys: Collection[NodeKey]) -> tuple[NodeKey, ...]:
        """The live members among `keys`. If all are dead, the dead ones."""
        alive = [key for key in keys if key not in self._pruned]
        return tuple(sorted(alive or keys))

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
