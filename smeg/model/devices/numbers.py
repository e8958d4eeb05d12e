"""Allocates and validates the IPv4 addresses of devices from `device add`, in the last quarter of the mesh's network.

Each peer may assign only a small set of host numbers, derived from its node key (`assignable_numbers`). It chooses a
free one, if possible one outside all other members' sets, and publishes it with a timestamp. So a peer cannot hijack
the address of another peer's device, and the sides of a partition rarely collide.

If two devices still collide, the earlier timestamp wins; the peers are trusted to report it. The address is fixed in
the device's WireGuard config file, so the loser has only IPv6. So does a device whose address is outside the mesh's
current network.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Mapping
from functools import lru_cache
from hashlib import shake_128
from ipaddress import IPv4Address, IPv4Network, IPv6Address

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import static_client_address
from smeg.model.devices import details as device_details
from smeg.model.devices import device_list
from smeg.model.devices.device_list import Device
from smeg.model.membership.annex_table import Annexes, labelled
from smeg.model.membership.members import Members

_FIRST, _LAST = 0xC001, 0xFFFE
"""The numbers for devices, as offsets in the network of the mesh."""
_HOST_MASK = 0xFFFF
_DRAWS = 2 * device_list.MAX_DEVICES_PER_PEER
"""Pseudo-random draws for each peer's set."""


def address_in_file(client: Device) -> IPv4Address | None:
    """None for a device from `export --static`, and if its peer has published no address that a device can have."""
    return _read(client.details.ipv4) if client.details is not None else None


@lru_cache(maxsize=4096)
def _read(text: str) -> IPv4Address | None:
    try:
        address = IPv4Address(text)
    except ValueError:
        return None
    return address if _FIRST <= int(address) & _HOST_MASK <= _LAST else None


def device_addresses(
    network: IPv4Network, devices: Mapping[IPv6Address, tuple[NodeKey, Device]]
) -> dict[IPv6Address, IPv4Address]:
    """The valid IPv4 addresses of `devices` in the mesh's `network`, by the devices' IPv6 addresses."""
    claims = (
        (client.details.added, client.wireguard, device, address)
        for device, (peer, client) in devices.items()
        if client.details is not None and (address := address_in_file(client)) is not None and address in network
        if int(address) & _HOST_MASK in assignable_numbers(client.primary_peer or peer)
    )
    holders: dict[IPv4Address, IPv6Address] = {}
    for _, _, device, address in sorted(claims):
        holders.setdefault(address, device)
    return {device: address for address, device in holders.items()}


def why_without_ipv4(network: IPv4Network, client: Device) -> str:
    """The reason why a device is missing from `device_addresses`. Empty if its file has no such address."""
    address = address_in_file(client)
    if address is None:
        return ""
    if address in network:
        return f"its IPv4 address {address} belongs to the device of another peer"
    return f"its IPv4 address {address} is not in the mesh's current network {network}"


def has_numbered_devices(members: Members, annexes: Annexes) -> bool:
    """Whether a peer has published a device with an IPv4 address. Then all members need one."""
    return any(
        (details := device_details.read_body(annex.body)) is not None and _read(details.ipv4) is not None
        for node in labelled(annexes, device_list.LABEL)
        if node in members and members[node].role is Role.PEER
        for label, annex in annexes[node].items()
        if label.startswith(device_details.LABEL_PREFIX)
    )


@lru_cache(maxsize=1024)
def assignable_numbers(peer: NodeKey) -> frozenset[int]:
    """The numbers that a peer may assign to its devices."""
    drawn = struct.unpack(f">{_DRAWS}I", shake_128(b"smeg-ipv4-devices" + peer).digest(4 * _DRAWS))
    return frozenset(_FIRST + each % (_LAST - _FIRST + 1) for each in drawn)


def choose_address(
    mesh: str,
    network: IPv4Network,
    peer: NodeKey,
    members: Iterable[NodeKey],
    others: Iterable[Device],
    draw: int,
) -> IPv4Address:
    """The address for a new device of `peer`. `others` are all devices so far. `draw` is a random number, so that the
    address of a removed device is rarely reused. Raises `LocalError`."""
    used = (address_in_file(each) or static_client_address(mesh, each.wireguard) for each in others)
    free = assignable_numbers(peer) - {int(address) & _HOST_MASK for address in used}
    if not free:
        message = "this peer has no IPv4 address left for devices"
        raise LocalError("too-many-static", message, "add the device on another peer")
    for member in (each for each in members if each != peer):
        if not (exclusive := free - assignable_numbers(member)):
            break
        free = exclusive
    return network[sorted(free)[draw % len(free)]]
