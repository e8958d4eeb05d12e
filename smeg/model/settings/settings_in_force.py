"""Merges and parses the mesh-wide settings that admins have signed, lazily and with caching.

The object is reused, with its caches, as long as the admins' documents and the other fields stay the same.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.documents.removes import AdminDocument, SettingPart
from smeg.documents.restrictions import NO_RESTRICTION, Restriction
from smeg.model.addressing import ipv4
from smeg.model.devices.device_list import Device
from smeg.model.devices.evictions import evicted_by_settings
from smeg.model.settings import enforced_rules, name_merging, restrictions, service_addresses, split_dns_options, tags
from smeg.model.settings.dns_records import DnsRecords
from smeg.model.settings.merged_state import ChangeVersion, MergedState, SettingsClock, merge_settings, merged_state_of
from smeg.model.settings.reaches import ReachItem, reaches_in
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.model.storage.manifest import Loss
from smeg.util.replacing import replace


class SettingsInForce(Struct, frozen=True, eq=False, dict=True):
    mesh: str
    documents: Mapping[NodeKey, AdminDocument]
    """All admin documents, not only the settings."""
    clock: SettingsClock
    """Which changes are future-dated, and which are rolled back because no admin has confirmed them in time."""
    loss: Loss | None = None
    """Set while this node lacks documents that its database has lost."""

    @cached_property
    def merged_states(self) -> Mapping[str, MergedState]:
        """The settings that were ever signed, by name."""
        return merge_settings(self.documents.values(), self.clock)

    def merged_state(self, name: str) -> MergedState:
        """The merged state of one setting, even if it was never signed."""
        return self.merged_states.get(name) or MergedState(name, (), (), self.clock)

    @property
    def rules(self) -> MergedState:
        return self.merged_state(enforced_rules.SETTING)

    @property
    def are_rules_lost(self) -> bool:
        """Whether the access rules (`rules`) must not be used. This host then denies all connections."""
        return self.loss is not None and self.loss.denies_all

    @property
    def allows_everything(self) -> bool:
        """Whether the mesh is known to have no access rules."""
        setting = self.rules.setting
        return not self.are_rules_lost and (setting is None or not setting.value)

    def check_rules_known(self, mesh_name: str) -> None:
        if self.loss is not None and self.loss.denies_all:
            raise self.loss.error(mesh_name)

    @cached_property
    def ipv4(self) -> ipv4.MeshNetwork:
        """The mesh's IPv4 network. This merge ignores the local clock: members must not pick different networks."""
        return ipv4.read_network(self.mesh, merged_state_of(ipv4.SETTING, self.documents.values()).setting)

    @cached_property
    def merged_names(self) -> name_merging.MergedNames:
        records = self.merged_state(name_merging.SETTING)
        options = self.merged_state(split_dns_options.SETTING)
        return split_dns_options.merge_with_names(records.concurrent, options.concurrent)

    @cached_property
    def dns_records(self) -> DnsRecords:
        return name_merging.records_in(self.merged_names.writes.values())

    @cached_property
    def service_addresses(self) -> Mapping[str, ServiceAddress]:
        """By name, in alphabetical order."""
        return service_addresses.in_force(self.merged_names, self.service_versions)

    @property
    def service_versions(self) -> list[ChangeVersion]:
        """The concurrent versions of the settings that hold services."""
        return [each for name in service_addresses.SETTINGS for each in self.merged_state(name).concurrent]

    @cached_property
    def evicted_devices(self) -> frozenset[bytes]:
        """The WireGuard keys of the devices that settings evict. `MeshFacts.evicted_devices` has all."""
        return evicted_by_settings(self.documents.values())

    @cached_property
    def tag_documents(self) -> frozenset[bytes]:
        """The hashes of the documents on which tags depend, to detect changes."""
        return tags.tag_documents(self.documents.values())

    def tags_of(self, member: Member) -> frozenset[str]:
        certified = member.certified
        if not self.tag_documents and not certified.joined_as_guest:
            return tags.NONE
        membership = certified.node, certified.joined_with, certified.joined_as_guest
        if membership not in self._tags_by_membership:
            self._tags_by_membership[membership] = tags.tags_of_membership(certified, self.merged_states)
        return self._tags_by_membership[membership]

    @cached_property
    def _tags_by_membership(self) -> dict[tuple[NodeKey, bytes | None, bool], frozenset[str]]:
        """One command, and the actors after it, go through the tags of all members many times."""
        return {}

    @cached_property
    def reaches(self) -> Mapping[str, frozenset[ReachItem]]:
        """By owner id, for the people whose reach is not empty."""
        return reaches_in(self.merged_states)

    @cached_property
    def device_restrictions(self) -> Mapping[str, Restriction]:
        """By the name of the setting. The roster applies the restrictions of members."""
        parts = (each for each in self.documents.values() if isinstance(each, SettingPart))
        states = merge_settings(each for each in parts if each.setting.startswith(restrictions.DEVICE_PREFIX))
        return {name: state.derive(restrictions.merged_restriction) for name, state in states.items()}

    def restriction_of_device(self, device: Device) -> Restriction:
        if not self.device_restrictions:
            return NO_RESTRICTION
        return self.device_restrictions.get(restrictions.device_setting_name(device), NO_RESTRICTION)

    def disabled_past_end(self, device: Device, wall: int) -> Device:
        """The device, disabled if its restriction has ended."""
        if device.details is None or not self.restriction_of_device(device).has_ended(wall):
            return device
        return replace(device, details=device.details.with_disabled(True))
