"""The names and addresses of one mesh in the DNS zone, and the snapshots that they are made from."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.annex_table import Annexes
from smeg.model.devices.evictions import NOBODY
from smeg.model.devices.numbers import device_addresses
from smeg.model.devices.static_clients import static_clients
from smeg.names.index import Ipv4Names, MeshNames


class NamedMesh:
    def __init__(self, mesh_id: str) -> None:
        self.id = mesh_id
        self.name = ""
        self.annexes: Annexes = {}
        self.evicted_devices = NOBODY
        self.index = MeshNames()
        self.ipv4 = Ipv4Names(mesh_id)
        self._device_ipv4: Mapping[IPv6Address, IPv4Address] = {}

    @property
    def networks(self) -> tuple[IPv6Network, IPv4Network]:
        return overlay_prefix(self.id), self.ipv4.mesh.network

    def addresses(self, keys: tuple[NodeKey, ...]) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses of these members, IPv6 first."""
        return (*(self.index.members[key].address for key in keys), *self.ipv4.of_members(keys))

    def with_ipv4(self, devices: tuple[IPv6Address, ...]) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses of these static clients, IPv6 first."""
        return (*devices, *(self._device_ipv4[each] for each in devices if each in self._device_ipv4))

    def labels_at(self, address: IPv4Address | IPv6Address) -> tuple[str, ...]:
        """The labels that lead only to the member or static client with this address. Empty if there is none."""
        key = self.index.members.at(address) if isinstance(address, IPv6Address) else self.ipv4.member_at(address)
        if key is not None:
            return (self.index.canonical(key),)
        if isinstance(address, IPv6Address):
            return self.index.static_client_labels(address)
        return next((self.labels_at(device) for device, its in self._device_ipv4.items() if its == address), ())

    def read_annexes(self, wall: int) -> bool:
        """Update the IPv4 addresses and the static clients. Returns whether they have changed."""
        ipv4_changed = self.ipv4.update(self.index.members, self.annexes)
        static_clients_changed = self.read_static_clients(wall)
        return ipv4_changed or static_clients_changed

    def read_static_clients(self, wall: int) -> bool:
        """Update the static clients. Returns whether they have changed."""
        devices = static_clients(self.id, self.index.members, self.annexes, wall, self.evicted_devices)
        self._device_ipv4 = device_addresses(self.ipv4.mesh.network, devices)
        return self.index.static_clients.take(devices)
