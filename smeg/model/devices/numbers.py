"""Allocates and validates the IPv4 addresses of devices from `device add`, in the last quarter of the mesh's network.

Each peer may assign only a small set of host numbers, derived from its node key (`assignable_numbers`). It chooses a
free one, if possible one outside all other members' sets, and publishes it with a timestamp. So a peer cannot hijack
the address of another peer's device, and the sides of a partition rarely collide. Only an admin can let a device keep
its address on another peer (`moved_addresses.py`), and that wins over all others.

If two devices still collide, the better `Tenure` wins, then the earlier timestamp. A device's config file
fixes its address, so the loser has only IPv6, as has a device whose address is outside the mesh's current network.
"""

import struct
from collections.abc import Iterable, Mapping
from functools import lru_cache
from hashlib import shake_128
from ipaddress import IPv4Address, IPv4Network, IPv6Address

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import exported_device_address
from smeg.model.devices import details as device_details
from smeg.model.devices import device_list
from smeg.model.devices.device_list import Device
from smeg.model.membership.annex_table import Annexes, annexes_with_label
from smeg.model.membership.members import Members
from smeg.model.membership.precedence import Tenure

_FIRST_NUMBER, _LAST_NUMBER = 0xC001, 0xFFFE
"""The bounds of the *host numbers* for devices: their offsets in the /16 of the mesh."""
_HOST_MASK = 0xFFFF
_DRAWS_PER_PEER = 512
_DRAWS_FOR_LISTED = 2 * device_list.MAX_LISTED
"""Listed devices get their addresses from the first draws, and unlisted devices from the others."""


def address_in_file(device: Device) -> IPv4Address | None:
    """The IPv4 address in a device's config file. None if it is invalid, or the device is from `export --static`."""
    return parse_device_address(device.details.ipv4) if device.details is not None else None


@lru_cache(maxsize=4096)
def parse_device_address(text: str) -> IPv4Address | None:
    try:
        address = IPv4Address(text)
    except ValueError:
        return None
    return address if _FIRST_NUMBER <= int(address) & _HOST_MASK <= _LAST_NUMBER else None


def device_addresses(
    network: IPv4Network,
    devices: Mapping[IPv6Address, tuple[NodeKey, Device]],
    tenures: Mapping[IPv6Address, Tenure] | None = None,
    moved: Mapping[bytes, tuple[NodeKey, IPv4Address]] | None = None,
) -> dict[IPv6Address, IPv4Address]:
    """The valid IPv4 addresses of `devices` in the mesh's `network`, by the devices' IPv6 addresses."""
    claims: list[tuple[bool, Tenure, int, bytes, IPv6Address, IPv4Address]] = []
    for ipv6, (peer, device) in devices.items():
        address = address_in_file(device)
        if device.details is None or address is None or address not in network:
            continue
        host_number = int(address) & _HOST_MASK
        primary = device.primary_peer or peer
        is_signed = moved is not None and moved.get(device.wireguard) == (primary, address)
        if is_signed or host_number in assignable_numbers(primary):
            tenure = tenures[ipv6] if tenures else Tenure.PERMANENT
            claims.append((not is_signed, tenure, device.details.added, device.wireguard, ipv6, address))

    # The best claim to an address sorts first, and wins.
    holders: dict[IPv4Address, IPv6Address] = {}
    for *_, ipv6, address in sorted(claims):
        holders.setdefault(address, ipv6)
    return {ipv6: address for address, ipv6 in holders.items()}


def why_without_ipv4(network: IPv4Network, device: Device) -> str:
    """The reason why a device is missing from `device_addresses`. Empty if its file has no such address."""
    address = address_in_file(device)
    if address is None:
        return ""
    if address in network:
        return f"its IPv4 address {address} is no longer assigned to it"
    return f"its IPv4 address {address} is not in the mesh's current network {network}"


def has_numbered_devices(members: Members, annexes: Annexes) -> bool:
    """Whether a peer has published a device with an IPv4 address. Then all members need IPv4 addresses."""
    for node in annexes_with_label(annexes, device_list.LABEL):
        if node not in members or members[node].role is not Role.PEER:
            continue
        for label, annex in annexes[node].items():
            if not label.startswith(device_details.LABEL_PREFIX):
                continue
            details = device_details.read_body(annex.body)
            if details is not None and parse_device_address(details.ipv4) is not None:
                return True
    return False


@lru_cache(maxsize=1024)
def assignable_numbers(peer: NodeKey, draws: int = _DRAWS_PER_PEER) -> frozenset[int]:
    """The host numbers that a peer may assign: pseudorandom draws with its key as the seed, which anyone can repeat."""
    drawn = struct.unpack(f">{draws}I", shake_128(b"smeg-ipv4-devices" + peer).digest(4 * draws))
    return frozenset(_FIRST_NUMBER + each % (_LAST_NUMBER - _FIRST_NUMBER + 1) for each in drawn)


def choose_address(
    mesh: str,
    network: IPv4Network,
    peer: NodeKey,
    members: Iterable[NodeKey],
    others: Iterable[Device],
    random_number: int,
    is_listed: bool = True,
) -> IPv4Address:
    """Allocate the address for a new device of `peer`. `others` are all devices so far. The choice is random, so that
    the address of a removed device is rarely reused. Raises `LocalError`."""
    used = (address_in_file(each) or exported_device_address(mesh, each.wireguard) for each in others)
    for_listed = assignable_numbers(peer, _DRAWS_FOR_LISTED)
    numbers = for_listed if is_listed else assignable_numbers(peer) - for_listed
    free = numbers - {int(address) & _HOST_MASK for address in used}
    if not free:
        message = "this peer has no IPv4 address left for devices"
        raise LocalError("too-many-static", message, "add the device on another peer")

    # Prefer numbers that no other member may assign, so that the sides of a partition rarely collide.
    for member in members:
        if member == peer:
            continue
        exclusive = free - assignable_numbers(member)
        if not exclusive:
            break
        free = exclusive
    return network[sorted(free)[random_number % len(free)]]
