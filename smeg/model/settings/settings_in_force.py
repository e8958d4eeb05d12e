"""Merges and parses the mesh-wide settings that admins have signed, lazily and with caching.

The object is reused, with its caches, as long as the admins' documents and the other fields stay the same. A successor
from `replace` merges only the settings that have changed.
"""

from collections.abc import Mapping
from functools import cached_property
from ipaddress import IPv4Address

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.documents.removes import AdminChange, AdminDocument, SettingPart
from smeg.documents.restrictions import NO_RESTRICTION, Restriction
from smeg.model.addressing import ipv4
from smeg.model.devices import evictions
from smeg.model.devices.device_list import Device
from smeg.model.settings import (
    enforced_rules,
    name_merging,
    reaches,
    restrictions,
    service_addresses,
    split_dns_options,
)
from smeg.model.settings.dns_records import DnsRecords
from smeg.model.settings.merged_settings import MergedSettings
from smeg.model.settings.merged_state import ChangeVersion, MergedState, SettingsClock, merge_settings, merged_state_of
from smeg.model.settings.moved_addresses import PREFIX as MOVED_ADDRESSES
from smeg.model.settings.moved_addresses import read_moved_addresses
from smeg.model.settings.owners import ENDED
from smeg.model.settings.reaches import ReachItem
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.model.storage.manifest import Loss
from smeg.util.latest_results import LatestResults
from smeg.util.replacing import replace


class ProposedNames(Struct, frozen=True, eq=False):
    records: DnsRecords
    services: Mapping[str, ServiceAddress]


class SettingsInForce(Struct, frozen=True, eq=False, dict=True):
    mesh: str
    documents: Mapping[NodeKey, AdminDocument]
    """All admin documents, not only the settings."""
    clock: SettingsClock
    """Which changes are future-dated, and which are rolled back because no admin has confirmed them in time."""
    loss: Loss | None = None
    """Set while this node lacks documents that its database has lost."""
    _latest: LatestResults = field(default_factory=LatestResults)
    proposed: ProposedNames | None = None
    """Only in a preview, where it takes the place of what admins have signed."""

    @cached_property
    def _merged(self) -> MergedSettings:
        return self._latest.advance(MergedSettings, lambda earlier: earlier.after(self.documents, self.clock))

    @property
    def merged_states(self) -> Mapping[str, MergedState]:
        """The settings that were ever signed, by name."""
        return self._merged.states

    def states_with_prefix(self, prefix: str) -> dict[str, MergedState]:
        """A part of `merged_states`, found without going through the others, and sorted by name."""
        states = self._merged.states.table
        return {name: states[name] for name in self._merged.names_with_prefix(prefix) if name in states}

    def parts_with_prefix(self, prefix: str) -> list[SettingPart]:
        """The documents of the settings whose names have this prefix, even of incomplete versions."""
        return self._merged.parts_of(self._merged.names_with_prefix(prefix))

    def documents_of[D: AdminDocument](self, kind: type[D]) -> list[D]:
        """The documents of any kind but `SettingPart`."""
        documents = (each for each in self._merged.other_documents.values() if isinstance(each, kind))
        return sorted(documents, key=lambda each: each.node)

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
        documents = (*self.documents_of(AdminChange), *self.parts_with_prefix(ipv4.SETTING))
        return ipv4.read_network(self.mesh, merged_state_of(ipv4.SETTING, documents).setting)

    @cached_property
    def merged_names(self) -> name_merging.MergedNames:
        records = self.merged_state(name_merging.SETTING)
        options = self.merged_state(split_dns_options.SETTING)
        return split_dns_options.merge_with_names(records.concurrent, options.concurrent)

    @cached_property
    def dns_records(self) -> DnsRecords:
        if self.proposed:
            return self.proposed.records
        return name_merging.records_in(self.merged_names.writes.values())

    @cached_property
    def service_addresses(self) -> Mapping[str, ServiceAddress]:
        """By name, in alphabetical order."""
        if self.proposed:
            return self.proposed.services
        return service_addresses.in_force(self.merged_names, self.service_versions)

    @property
    def service_versions(self) -> list[ChangeVersion]:
        """The concurrent versions of the settings that hold services."""
        return [each for name in service_addresses.SETTINGS for each in self.merged_state(name).concurrent]

    @cached_property
    def evicted_devices(self) -> frozenset[bytes]:
        """The WireGuard keys of the devices that settings evict. `MeshFacts.evicted_devices` has all."""
        return evictions.evicted_by_settings(self.parts_with_prefix(evictions.PREFIX))

    @cached_property
    def moved_addresses(self) -> Mapping[bytes, tuple[NodeKey, IPv4Address]]:
        """By a device's key: its peer, and the IPv4 address that it has brought from another one."""
        return read_moved_addresses(self.states_with_prefix(MOVED_ADDRESSES))

    @cached_property
    def reaches(self) -> Mapping[str, frozenset[ReachItem]]:
        """By owner id, for the people whose reach is not empty."""
        return reaches.reaches_in(self.states_with_prefix(reaches.PREFIX))

    @cached_property
    def ended_owners(self) -> frozenset[str]:
        """The ids of the people whom `evict-owner` has removed."""
        return frozenset(name.removeprefix(ENDED) for name in self.states_with_prefix(ENDED))

    @cached_property
    def device_restrictions(self) -> Mapping[str, Restriction]:
        """By the name of the setting. The roster applies the restrictions of members."""
        states = merge_settings(self.parts_with_prefix(restrictions.DEVICE_PREFIX))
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
