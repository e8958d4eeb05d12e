"""The names of devices without a daemon in one mesh, and the devices that they lead to.

The name that a peer gave a device stands for every device with that name in the mesh. If a member has the name, it
stands for the member: no peer can take a member's name away by vouching for a device. Followed by the name of its peer,
it stands for that one device. That is its first peer, also while its spare serves it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv6Address

from smeg.dns_labels import label_or_text
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.members import Members
from smeg.model.static_clients import StaticClient

Devices = Mapping[IPv6Address, tuple[NodeKey, StaticClient]]
"""Devices by address, each with the key of its peer."""


def find_device(devices: Devices, members: Members, text: str) -> IPv6Address | None:
    """The address of the device with this name or address. The name may have the form NAME.PEER. None if there is no
    such device, or if a member has this name.

    `devices` are those that `members` vouch for. Raises `LocalError` (`ambiguous-node`).
    """
    meant = ".".join(map(label_or_text, text.lower().split(".")))
    matches: dict[IPv6Address, str] = {}
    for address, (peer, client) in devices.items():
        full_names = [f"{client.name}.{name}" for name in _names_of(members[client.first_peer or peer])]
        if meant in (client.name, str(address), *full_names):
            matches[address] = full_names[0]
    if not matches or any(meant in _names_of(member) for member in members.values()):
        return None
    if len(matches) > 1:
        message = f"{text!r} could be any of the devices {', '.join(list(matches.values())[:5])}"
        raise LocalError("ambiguous-node", message, "give one of these, or an address")
    return next(iter(matches))


def _names_of(member: Member) -> tuple[str, ...]:
    """The names that a user has given a member. Its id is not among them."""
    alias = member.record.profile.alias
    return (member.record.name, alias) if alias else (member.record.name,)


class DeviceNames:
    def __init__(self) -> None:
        self._devices: Devices = {}
        self._by_name: dict[str, dict[NodeKey, IPv6Address]] = {}

    def take(self, devices: Devices) -> bool:
        """Replace all devices. Returns whether that changes anything."""
        if devices == self._devices:
            return False
        self._devices = devices
        self._by_name = {}
        for address, (peer, client) in devices.items():
            # A peer never gives one name to two devices.
            self._by_name.setdefault(client.name, {})[client.first_peer or peer] = address
        return True

    def __iter__(self) -> Iterator[IPv6Address]:
        return iter(self._devices)

    def labels(self) -> Collection[str]:
        return self._by_name.keys()

    def addresses_named(self, label: str) -> Mapping[NodeKey, IPv6Address]:
        """The addresses of all devices with this name, by the keys of their peers."""
        return self._by_name.get(label, {})

    def at(self, address: IPv6Address) -> tuple[NodeKey, str] | None:
        """The peer of the device with this address, and the name that it gave the device."""
        if address not in self._devices:
            return None
        peer, client = self._devices[address]
        return client.first_peer or peer, client.name
