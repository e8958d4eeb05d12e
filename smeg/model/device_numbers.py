"""The IPv4 addresses of the devices that `device add` has made, in the last quarter of the mesh's network.

A device's peer chooses a free address, and publishes it with the time of that choice. The address is written in the
device's file, so the device cannot take another. If two devices have the same, the earlier one keeps it, and the other
has only IPv6. So has a device whose address is not in the present network of the mesh.

The time is the peer's word, like the durations in `seniority`. A peer that lies can take an address away, but gets
neither the name nor the rights of the device: routes, names and rules all follow `device_addresses`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache
from hashlib import blake2b
from ipaddress import IPv4Address, IPv4Network, IPv6Address

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model import device_details, static_clients
from smeg.model.annex_table import Annexes, labelled
from smeg.model.ipv4 import static_client_address
from smeg.model.members import Members
from smeg.model.static_clients import StaticClient

_FIRST, _LAST = 0xC001, 0xFFFE
"""The numbers for devices, as offsets in the network of the mesh."""
_OFFSET = 0xFFFF


def address_in_file(client: StaticClient) -> IPv4Address | None:
    """None for a device from `export --static`, and if its peer has published no address that a device can have."""
    return _read(client.details.ipv4) if client.details is not None else None


@lru_cache(maxsize=4096)
def _read(text: str) -> IPv4Address | None:
    try:
        address = IPv4Address(text)
    except ValueError:
        return None
    return address if _FIRST <= int(address) & _OFFSET <= _LAST else None


def device_addresses(
    network: IPv4Network, devices: Mapping[IPv6Address, tuple[NodeKey, StaticClient]]
) -> dict[IPv6Address, IPv4Address]:
    """The IPv4 addresses that count, by the IPv6 addresses of their devices. `devices` is the result of
    `static_clients`, and `network` that of the mesh."""
    claims = (
        (client.details.added, client.wireguard, device, address)
        for device, (_, client) in devices.items()
        if client.details is not None and (address := address_in_file(client)) is not None and address in network
    )
    holders: dict[IPv4Address, IPv6Address] = {}
    for _, _, device, address in sorted(claims):
        holders.setdefault(address, device)
    return {device: address for address, device in holders.items()}


def why_without_ipv4(network: IPv4Network, client: StaticClient) -> str:
    """The reason why a device is missing from `device_addresses`. Empty if its file has no such address."""
    address = address_in_file(client)
    if address is None:
        return ""
    if address in network:
        return f"an earlier device has its IPv4 address {address}"
    return f"its IPv4 address {address} is not in the mesh's present network {network}"


def has_numbered_devices(members: Members, annexes: Annexes) -> bool:
    """Whether a peer has published a device with an IPv4 address. Then all members need one."""
    return any(
        (details := device_details.read_body(annex.body)) is not None and _read(details.ipv4) is not None
        for node in labelled(annexes, static_clients.LABEL)
        if node in members and members[node].role is Role.PEER
        for label, annex in annexes[node].items()
        if label.startswith(device_details.LABEL_PREFIX)
    )


def choose_address(mesh: str, network: IPv4Network, wireguard: bytes, others: Iterable[StaticClient]) -> IPv4Address:
    """The address for a new device: the first free one from a place that follows from its key. So peers that do not
    know of each other rarely choose the same. Raises `LocalError`."""
    used = (address_in_file(each) or static_client_address(mesh, each.wireguard) for each in others)
    taken = {int(address) & _OFFSET for address in used}
    count = _LAST - _FIRST + 1
    start = int.from_bytes(blake2b(wireguard, digest_size=4, person=b"smeg-ipv4-device").digest())
    for number in (_FIRST + (start + step) % count for step in range(count)):
        if number not in taken:
            return network[number]
    raise LocalError("too-many-static", f"all {count} IPv4 addresses for devices are taken", "remove some devices")
