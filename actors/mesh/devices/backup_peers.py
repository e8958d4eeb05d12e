"""Validates the backup peer of a new device, and lists the devices that a peer backs up.

A device fails over to its backup peer, called `spare` in the CLI and in saved data, when its primary peer is down.
The backup peer cannot be *hidden* (ephemeral and offline), or in *quarantine* (its invitation token was overused)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from actors.mesh.context import MeshContext
from actors.mesh.lookup import find_member, member_at
from smeg.commands.devices import BackupPeer
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device, backup_peer_of
from smeg.model.membership.members import Members
from smeg.util.replacing import replace

MAX_BACKUP_DEVICES = 500


def devices_backed_by(backup: NodeKey, members: Members, devices: Iterable[tuple[NodeKey, Device]]) -> list[Device]:
    """All devices with this backup peer, in round-robin order by primary peer. The backup peer serves only the
    first `MAX_BACKUP_DEVICES`, and this order keeps one peer from crowding out the others."""
    counts = Counter[NodeKey | None]()
    ranked = []
    for _, device in devices:
        if backup_peer_of(device, members) == backup:
            counts[device.primary_peer] += 1
            ranked.append((counts[device.primary_peer], device))
    return [device for _, device in sorted(ranked, key=lambda each: each[0])]


def with_backup_peer(
    context: MeshContext, details: DeviceDetails, name: str | None, renewed: Device | None = None
) -> DeviceDetails:
    """Set the backup peer by name. `renewed` is the device whose configuration is reissued. Raises `LocalError`."""
    if not name:
        return details
    backup = find_backup_peer(context, name, renewed)
    return replace(details, spare=backup.key, spare_wireguard=backup.certified.wireguard)


def find_backup_peer(context: MeshContext, name: str, renewed: Device | None) -> Member:
    """The peer of this name, if it can back up one more device, not counting `renewed`. Raises `LocalError`."""
    directory = context.directory
    backup = member_at(context, name) or find_member(directory, name)
    renewed_key = renewed.wireguard if renewed is not None else None
    devices = [(peer, device) for peer, device in context.facts.devices.values() if device.wireguard != renewed_key]
    if backup.key == directory.own:
        reason = "it is the device's first peer"
    elif backup.key not in directory.members:
        reason = "it is hidden or in quarantine"
    elif backup.role is not Role.PEER or not backup.record.wireguard:
        reason = "it is a client, so devices cannot connect to it"
    elif len(devices_backed_by(backup.key, directory.members, devices)) >= MAX_BACKUP_DEVICES:
        reason = f"it is the spare of {MAX_BACKUP_DEVICES} devices already"
    else:
        return backup
    hint = "name another peer: `smeg-cli members --wide` lists them"
    raise LocalError("bad-spare", f"{backup.record.name} cannot be the spare: {reason}", hint)


def describe_backup_peer(backup: Member) -> BackupPeer:
    return {
        "name": backup.record.name,
        "wireguard": wireguard_text(backup.certified.wireguard),
        "endpoints": [str(endpoint) for endpoint in backup.record.wireguard],
        "address": str(backup.address),
    }
