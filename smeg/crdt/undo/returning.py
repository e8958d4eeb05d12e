"""Finds the nodes, devices and admins that an undo would readmit, and those that it would remove."""

from collections.abc import Iterator

from msgspec import Struct

from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.inventory import DeviceEntry, Inventory, NodeEntry
from smeg.crdt.undo.forecast import Forecast
from smeg.documents.addresses import node_id
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey
from smeg.model.devices.device_list import Device
from smeg.model.membership.access_state import State


class ReturningNode(Struct, frozen=True):
    entry: NodeEntry
    had_expired: bool
    """False if it was evicted."""
    is_admin: bool
    devices: tuple[str, ...]
    """The names of the devices that only its own absence has kept out."""


class ReturningDevice(Struct, frozen=True):
    entry: DeviceEntry
    was_suspended: bool
    """Whether it was disabled, had expired, or was on a peer that had lost that role. False if its key was removed."""


class ReturningAdmin(Struct, frozen=True):
    """A node that is a member already, and only regains the role."""

    entry: NodeEntry
    roles: list[AdminCertificate]


type Returning = ReturningNode | ReturningDevice | ReturningAdmin


def returning(forecast: Forecast) -> list[Returning]:
    """Sorted by name."""
    devices = list(_returning_devices(forecast))
    found = [*_returning_nodes(forecast, {each.entry.id for each in devices}), *devices]
    return sorted(found, key=lambda each: (each.entry.name, each.entry.id))


def _returning_nodes(forecast: Forecast, returning_devices: set[str]) -> Iterator[ReturningNode | ReturningAdmin]:
    before = forecast.timeline.inventory
    after = forecast.inventory
    for key, entry in after.nodes.items():
        if not forecast.has_access(key):
            continue
        earlier = before.nodes.get(key)
        was_removed = earlier is None or earlier.state is State.LAPSED
        had_expired = _has_expired(before, key) and not _has_expired(after, key)
        roles = [each for each in after.admin_roles.get(key, ()) if each not in before.authority.admins]
        if was_removed or had_expired:
            own = (each for each in _usable_devices(after) if each.peer == key and each.id not in returning_devices)
            yield ReturningNode(entry, had_expired, bool(roles), tuple(sorted(each.name for each in own)))
        elif roles:
            yield ReturningAdmin(entry, roles)


def _returning_devices(forecast: Forecast) -> Iterator[ReturningDevice]:
    """A removed device that was disabled before is among them: it comes back only if the user agrees."""
    before = forecast.timeline.inventory
    after = forecast.inventory
    listed = {device.wireguard: device for peer in forecast.devices.values() for device in peer.listed}
    for entry in after.devices.values():
        if entry.state is State.REMOVED or not forecast.has_access(entry.peer):
            continue
        earlier = listed.get(entry.device.wireguard)
        if earlier is None or earlier.wireguard in before.facts.evicted_devices:
            yield ReturningDevice(entry, was_suspended=False)
            continue
        was_suspended = _is_suspended(before, earlier) or _is_client(before, entry.peer)
        if was_suspended and not (_is_suspended(after, entry.device) or _is_client(after, entry.peer)):
            yield ReturningDevice(entry, was_suspended=True)


def _is_client(inventory: Inventory, node: NodeKey) -> bool:
    return node in inventory.nodes and not inventory.nodes[node].member.may_be_peer


def _has_expired(inventory: Inventory, node: NodeKey) -> bool:
    return node in inventory.nodes and inventory.nodes[node].state is State.EXPIRED


def _usable_devices(inventory: Inventory) -> Iterator[DeviceEntry]:
    listed = (each for each in inventory.devices.values() if each.state is not State.REMOVED)
    return (each for each in listed if not _is_suspended(inventory, each.device))


def _is_suspended(inventory: Inventory, device: Device) -> bool:
    facts = inventory.facts
    is_disabled = device.details is not None and device.details.disabled
    return is_disabled or facts.settings.restriction_of_device(device).has_ended(facts.wall)


def losing_access(forecast: Forecast, admin_node: NodeKey) -> list[str]:
    """The names of the other members, and of the devices, that have access now and none after a recovery."""
    before = forecast.timeline.inventory
    after = forecast.inventory
    members = {each.key: each for each in forecast.removed_members()}
    for key, entry in before.nodes.items():
        if _has_expired(after, key) and not (_has_expired(before, key) or entry.state.is_departed):
            members[key] = entry.member
    names = [
        f"{each.record.name} ({node_id(key)[:SHORT_ID_LENGTH]})" for key, each in members.items() if key != admin_node
    ]

    staying = {each.id for each in _usable_devices(after) if forecast.has_access(each.peer)}
    demoted = {key for key in before.nodes if _is_client(after, key) and not _is_client(before, key)}
    lost_peers = demoted.union(members)
    lost = (each for each in _usable_devices(before) if each.id not in staying or each.peer in lost_peers)
    return sorted(names) + sorted(f"{each.name}.{each.peer_names[0]}" for each in lost)
