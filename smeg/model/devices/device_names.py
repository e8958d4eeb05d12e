"""Resolves names to devices within one mesh. Each device is attached to a peer.

NAME matches every device with that name. A member with the same name takes precedence, so no peer can hijack a member's
name by adding a device. NAME.PEER matches one device. PEER is the primary peer, even while the spare peer serves it.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv6Address

from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.devices.device_list import Device
from smeg.model.membership import name_resolution
from smeg.model.membership.members import Members
from smeg.model.membership.name_resolution import (
    Candidate,
    NameResolver,
    member_candidates,
    members_resembling,
    names_of,
)

Devices = Mapping[IPv6Address, tuple[NodeKey, Device]]
"""Devices by address, each with the key of the peer that serves it."""


def device_candidates(devices: Devices, members: Members) -> Iterator[Candidate[IPv6Address]]:
    """Each device with its names: NAME, NAME.PEER and its address. The peers of all `devices` must be in `members`."""
    for address, (serving, device) in devices.items():
        peer = members[device.primary_peer or serving]
        peer_names = *names_of(peer), node_id(peer.key), node_id(peer.key)[:SHORT_ID_LENGTH]
        qualified_names = (f"{device.name}.{name}" for name in peer_names)
        yield Candidate(address, id="", names=(device.name, str(address), *qualified_names))


def describe_device(devices: Devices, members: Members, address: IPv6Address) -> str:
    serving, device = devices[address]
    return f"the device {device.name}.{members[device.primary_peer or serving].record.name} {address}"


def find_device(devices: Devices, members: Members, text: str) -> IPv6Address | None:
    """The address of the device that a text names. As in DNS, None if the text may also name a member. Raises
    `LocalError` (`ambiguous-node`)."""
    candidates: list[Candidate[NodeKey | IPv6Address]] = [*member_candidates(members_resembling(members, text))]
    candidates += device_candidates(devices, members)
    meanings = NameResolver(candidates).meanings(text)
    addresses = [each for each in meanings if isinstance(each, IPv6Address)]
    if not addresses or addresses != meanings:
        return None
    if len(addresses) > 1:
        descriptions = [describe_device(devices, members, each) for each in addresses]
        raise name_resolution.ambiguous_name_error(text, descriptions)
    return addresses[0]
