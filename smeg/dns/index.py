"""Indexes the DNS labels of one mesh: which members and devices a label resolves to, and who offers a service.

Four kinds of labels resolve to a member, in this order of precedence:

- Its id. It is derived from the node's key, so no other node can have it.
- A DNS record that an admin has added. If its target is no member, the label resolves to no other member or device.
- Its alias. If several members claim an alias, the one with the lowest key has it, even while that member is offline.
  `aliases.py` has the exception for ephemeral members.
- Its name, which it chooses freely. The name resolves to the member that had it first (`name_holders`).

A label resolves to a device only if it resolves to no member. Before aliases and names are compared, a permanent member
or any device of a permanent peer excludes the temporary claimants (`MeshNames.contenders`), even while it is offline.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from ipaddress import IPv6Address
from itertools import chain
from typing import Any

from smeg.crdt.name_conflicts import label_contenders, name_holders, name_keepers
from smeg.dns.aliases import alias_holder
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.profile import Service
from smeg.documents.records import Member
from smeg.model.addressing.ipv4 import PRIVATE
from smeg.model.devices.device_names import Devices
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.membership.members import Members
from smeg.model.membership.precedence import Tenure, prefer_permanent
from smeg.model.settings.dns_records import DnsRecord, SubnetHost
from smeg.util.dns_labels import LABEL

MAX_MEMBERS = 16
"""Members in an answer, if several share a name. The members with the lowest keys are taken."""
ServiceKey = tuple[str, str]
"""The name and the protocol of a service."""


class DeviceIndex:
    """The devices of one mesh, by name and address. One that a spare peer serves is listed under its primary peer."""

    def __init__(self) -> None:
        self._devices: Devices = {}
        self._by_name: dict[str, dict[NodeKey, IPv6Address]] = {}
        self._tenures: Mapping[IPv6Address, Tenure] = {}

    def replace_all(self, devices: Devices, tenures: Mapping[IPv6Address, Tenure] | None = None) -> bool:
        """Returns whether anything has changed."""
        tenures = tenures or dict.fromkeys(devices, Tenure.PERMANENT)
        if (devices, tenures) == (self._devices, self._tenures):
            return False
        self._devices = devices
        self._tenures = tenures
        self._by_name = {}
        for address, (peer, device) in devices.items():
            # A peer never gives one name to two devices.
            self._by_name.setdefault(device.name, {})[device.primary_peer or peer] = address
        return True

    def __iter__(self) -> Iterator[IPv6Address]:
        return iter(self._devices)

    def labels(self) -> Collection[str]:
        return self._by_name.keys()

    def addresses_named(self, label: str) -> Mapping[NodeKey, IPv6Address]:
        """The addresses of all devices with this name, by the keys of their peers."""
        return self._by_name.get(label, {})

    def contenders(self, label: str) -> list[NodeKey]:
        """The peers of those devices with this name that no other device outranks."""
        found = self.addresses_named(label)
        return prefer_permanent(found, lambda peer: self._tenures[found[peer]])

    def has_permanent_peer(self, label: str) -> bool:
        return any(self._tenures[each] < Tenure.TEMPORARY for each in self.addresses_named(label).values())

    def at(self, address: IPv6Address) -> tuple[NodeKey, str] | None:
        """The peer of the device with this address, and the name that it gave the device."""
        if address not in self._devices:
            return None
        peer, device = self._devices[address]
        return device.primary_peer or peer, device.name


class MeshNames:
    """The index of one mesh's labels. It is updated incrementally as members change."""

    def __init__(self) -> None:
        self.members = Members()
        self.devices = DeviceIndex()
        self.dns_records: Mapping[str, DnsRecord] = {}
        """The DNS records that admins have added, by label."""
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
            self._unindex(member)
        for member in added:
            self._index(member)
        self.members = members
        return bool(removed or added)

    def set_pruned(self, pruned: frozenset[NodeKey]) -> bool:
        """Set the members that count as offline. Returns whether anything has changed."""
        before = self._pruned
        self._pruned = pruned
        return pruned != before

    def members_named(self, label: str) -> tuple[NodeKey, ...]:
        """The members to which a label resolves, lowest key first."""
        if (key := self._ids.get(label)) is not None:
            return (key,)
        if label in self.dns_records:
            target = self.dns_records[label].target
            if isinstance(target, SubnetHost | IPv6Address) or target not in self.members:
                return ()
            return (target,)

        contenders = self.contenders(label)
        if with_alias := contenders.intersection(self._aliases.get(label, ())):
            return (alias_holder(self.members, with_alias, self._pruned),)
        return tuple(sorted(name_holders(self.members, contenders, self._pruned))[:MAX_MEMBERS])

    def claimants(self, label: str) -> set[NodeKey]:
        """The members that have this name or alias."""
        return {*self._names.get(label, ()), *self._aliases.get(label, ())}

    def contenders(self, label: str) -> set[NodeKey]:
        """The claimants that are not excluded for being temporary."""
        if self.devices.has_permanent_peer(label):
            return {key for key in self.claimants(label) if not self.members[key].is_temporary}
        return label_contenders(self.members, label, self.claimants(label))

    def contested_labels(self) -> list[str]:
        """The labels that several machines claim, unless an admin's record decides."""
        shared_names = (label for label, keys in self._names.items() if len(keys) > 1)
        labels = set(chain(shared_names, self._aliases, self.devices.labels())) - self.dns_records.keys()
        contested = []
        for label in labels:
            machine_count = len(self.claimants(label)) + len(self.devices.addresses_named(label))
            if machine_count > 1:
                contested.append(label)
        return sorted(contested)

    def is_pruned(self, key: NodeKey) -> bool:
        return key in self._pruned

    def providers_of(self, service: ServiceKey) -> tuple[NodeKey, ...]:
        """All live members that offer a service. If all are offline, the offline ones."""
        return self._prefer_alive(self._services.get(service, frozenset()))

    def protocols(self) -> set[str]:
        return {protocol for _, protocol in self._services}

    def canonical(self, key: NodeKey) -> str:
        """The first of a member's alias, name and id that resolves only to that member."""
        return self._best_label(key, self._sole_holder)

    def canonical_labels(self, keys: Collection[NodeKey]) -> dict[NodeKey, str]:
        """`canonical` for many members. A name that a whole fleet shares is resolved only once."""
        sole_holder = cache(self._sole_holder)
        return {key: self._best_label(key, sole_holder) for key in keys}

    def _best_label(self, key: NodeKey, sole_holder: Callable[[str], NodeKey | None]) -> str:
        record = self.members[key].record
        if record.profile.alias and self.members_named(record.profile.alias) == (key,):
            return record.profile.alias
        return record.name if sole_holder(record.name) == key else node_id(key)

    def _sole_holder(self, name: str) -> NodeKey | None:
        """The member that had a name first, if the name resolves to it alone."""
        with_name = self.contenders(name).intersection(self._names.get(name, ()))
        earliest_holders = name_keepers(self.members, with_name)
        if len(earliest_holders) != 1:
            return None
        holder = earliest_holders[0]
        return holder if self.members_named(name) == (holder,) else None

    def devices_named(self, label: str) -> tuple[IPv6Address, ...]:
        """The devices to which a label resolves, if it resolves to no member."""
        if self.members_named(label) or label in self.dns_records:
            return ()
        found = self.devices.addresses_named(label)
        peers = self._prefer_alive(self.devices.contenders(label))
        return tuple(found[peer] for peer in peers[:MAX_MEMBERS])

    def devices_of(self, label: str, peers: Collection[NodeKey]) -> tuple[IPv6Address, ...]:
        found = self.devices.addresses_named(label)
        return tuple(found[peer] for peer in peers if peer in found)

    def device_labels(self, address: IPv6Address) -> tuple[str, ...]:
        """The labels that identify the device at this address: its name and, if that is ambiguous, a label of its peer.
        Empty if there is no such device."""
        if (found := self.devices.at(address)) is None:
            return ()
        peer, name = found
        is_unique = self.devices.contenders(name) == [peer] and self.devices_named(name)
        return (name,) if is_unique else (name, self.canonical(peer))

    def services(self, key: NodeKey) -> tuple[Service, ...]:
        return self.members[key].record.profile.services

    def labels(self) -> Iterator[str]:
        yield from self._ids
        yield from self._aliases
        yield from (name for name in self._names if name not in self._aliases)

    def chosen_labels(self) -> list[str]:
        """The labels that users have chosen: aliases, names, DNS records that override an alias, then the other
        records. The order matters, because a reverse lookup in the hosts file finds the first label of an address."""
        aliases = self._aliases.keys()
        records = self.dns_records.keys()
        plain_aliases = aliases - records
        plain_names = self._names.keys() - aliases - records
        overriding_records = records & aliases
        other_records = records - aliases
        groups = (plain_aliases, plain_names, overriding_records, other_records)
        return [label for group in groups for label in sorted(group)]

    def _prefer_alive(self, keys: Collection[NodeKey]) -> tuple[NodeKey, ...]:
        alive = [key for key in keys if key not in self._pruned]
        return tuple(sorted(alive or keys))

    def _index(self, member: Member) -> None:
        self._ids[node_id(member.key)] = member.key
        for table, label in self._entries(member):
            table.setdefault(label, set()).add(member.key)

    def _unindex(self, member: Member) -> None:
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


def may_be_written(address: Address) -> bool:
    """Whether an address may go into the file: only the private addresses that a mesh can have."""
    if address.version == 6:
        return address.packed[0] == 0xFD  # A unique local address, in fd00::/8.
    return any(address in network for network in PRIVATE)
