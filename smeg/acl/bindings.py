"""Lists all that admins have bound to a key or to a person's id: names in the access rules, destinations in reaches,
DNS records and the providers of services.

A binding outlasts the renaming and the removal of its *holder*, and only a command that names it gives it to another.
Whatever shows a binding takes the holder's present name from here.
"""

import shlex
from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from smeg.acl.absent_hosts import expired_hosts
from smeg.acl.entities import ID_LENGTH, Entity, Kind, as_network, known_entities
from smeg.acl.signed_rules import rules_of
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.settings.owners import is_owner_id
from smeg.model.settings.reaches import ReachItem, as_texts
from smeg.model.settings.settings_in_force import SettingsInForce


class Use(StrEnum):
    RULES = "rules"
    REACH = "reach"
    RECORD = "record"
    SERVICE = "service"


class Binding(NamedTuple):
    use: Use
    subject: str
    """The name in the rules, the id of the reach's owner, the key of the DNS record, or the name of the service."""
    holder: str
    """The id of a member, a device or a person, as in signed rules."""
    name: str = ""
    """The holder's name when it was bound. Records and services keep only the key."""


def bindings(settings: SettingsInForce) -> Iterator[Binding]:
    for name, ids in sorted(rules_of(settings.rules.setting).names.items()):
        yield from (Binding(Use.RULES, name, each, name) for each in ids if as_network(each) is None)
    for owner_id, items in sorted(settings.reaches.items()):
        held = {(holder, item.name) for item in items for holder in _holders_of(item)}
        yield from (Binding(Use.REACH, owner_id, holder, name) for holder, name in sorted(held))
    for key, record in settings.dns_records.by_key.items():
        members = (each.host for each in record.servers if isinstance(each.host, bytes))
        yield from (Binding(Use.RECORD, key, holder_id(member)) for member in members)
    for name, service in settings.service_addresses.items():
        yield from (Binding(Use.SERVICE, name, holder_id(provider)) for provider in service.providers)


def holder_id(member: NodeKey) -> str:
    return node_id(member)[:ID_LENGTH]


def _holders_of(item: ReachItem) -> list[str]:
    tag = item.destination.removeprefix("tag:")
    if tag != item.destination and is_owner_id(tag):
        return [tag]
    return [each for each in item.ids if as_network(each) is None]


class Holders:
    """Says what has become of the holders. An expired machine is not gone, because it stays listed."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory

    @cached_property
    def hosts(self) -> dict[str, Entity]:
        """The members and devices, by id."""
        entities = (*expired_hosts(self._inventory), *known_entities(self._inventory.facts))
        return {each.id: each for each in entities if each.kind in (Kind.MEMBER, Kind.DEVICE)}

    @cached_property
    def _tags(self) -> frozenset[str]:
        return frozenset[str]().union(*(host.tags for host in self.hosts.values()))

    def has_machine(self, owner_id: str) -> bool:
        return owner_id in self._tags

    def is_gone(self, holder: str) -> bool:
        if is_owner_id(holder):
            return holder in self._inventory.facts.settings.ended_owners and not self.has_machine(holder)
        return holder not in self.hosts

    def new_name(self, holder: str, name: str) -> str | None:
        """The present name of a machine that was bound as `name`. None if that still fits, or if it is gone."""
        host = self.hosts.get(holder)
        if host is None or name in (host.name, host.alias) or holder.startswith(name[:ID_LENGTH]):
            return None
        return host.name

    def renamed(self, item: ReachItem) -> ReachItem:
        """The item under the present name of its machine."""
        name = self.new_name(item.ids[0], item.destination) if item.ids else None
        return replace(item, destination=name) if name else item

    def reach_texts(self, items: Iterable[ReachItem]) -> list[str]:
        return as_texts(map(self.renamed, items))

    def gone_texts(self, items: frozenset[ReachItem]) -> list[str]:
        """The `reach_texts` whose machine or person is gone."""
        gone = {item for item in items if any(map(self.is_gone, _holders_of(item)))}
        return sorted(set(as_texts(gone)).difference(self.reach_texts(items - gone)))


def command_to_rebind(mesh: str, names: Iterable[str]) -> str:
    """The command that gives these names in the current rules to those who have them now."""
    options = shlex.join(word for name in names for word in ("--rebind", name))
    return f"smeg-cli rules show {mesh} | smeg-cli rules apply {mesh} - {options}"
