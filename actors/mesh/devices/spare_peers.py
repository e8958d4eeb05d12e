"""Validates the spare peer of a new device, and lists the devices whose spare a peer is.

A device fails over to its spare peer when its primary peer is down.
The spare peer cannot be *hidden* (ephemeral and offline), or in *quarantine* (its invitation token was overused)."""

from collections import Counter
from collections.abc import Iterable

from actors.mesh.context import MeshContext
from actors.mesh.devices.better_peer import is_public
from actors.mesh.lookup import find_member, member_at
from smeg.commands.devices import AddDeviceRequest, BackupPeer
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device, spare_peer_of
from smeg.model.devices.failover import offers_failover
from smeg.model.membership.members import Members
from smeg.util.replacing import replace

MAX_DEVICES_PER_SPARE = 500


def devices_with_spare(spare: NodeKey, members: Members, devices: Iterable[tuple[NodeKey, Device]]) -> list[Device]:
    """All devices with this spare peer, in round-robin order by primary peer. The spare peer serves only the
    first `MAX_DEVICES_PER_SPARE`, and this order keeps one peer from crowding out the others."""
    counts = Counter[NodeKey | None]()
    ranked = []
    for _, device in devices:
        if spare_peer_of(device, members) == spare:
            counts[device.primary_peer] += 1
            ranked.append((counts[device.primary_peer], device))
    return [device for _, device in sorted(ranked, key=lambda each: each[0])]


def with_spare_peer(
    context: MeshContext, details: DeviceDetails, request: AddDeviceRequest, renewed: Device | None = None
) -> DeviceDetails:
    """Set the spare peer. `renewed` is the device whose configuration is reissued. Raises `LocalError`."""
    name = request.get("failover") or request.get("spare")
    if not name:
        return details
    has_failover = bool(request.get("failover"))
    spare = find_spare_peer(context, name, renewed, has_failover)
    return replace(details, spare=spare.key, spare_wireguard=spare.certified.wireguard, failover=has_failover)


def find_spare_peer(context: MeshContext, name: str, renewed: Device | None, has_failover: bool) -> Member:
    """The peer of this name, if it can back up one more device, not counting `renewed`. Raises `LocalError`."""
    directory = context.directory
    spare = member_at(context, name) or find_member(directory, name)
    renewed_key = renewed.wireguard if renewed is not None else None
    devices = [(peer, device) for peer, device in context.facts.devices.values() if device.wireguard != renewed_key]
    if spare.key == directory.own:
        reason = "it is the device's first peer"
    elif spare.key not in directory.members:
        reason = "it is hidden or in quarantine"
    elif spare.role is not Role.PEER or not spare.record.wireguard:
        reason = "it is a client, so devices cannot connect to it"
    elif len(devices_with_spare(spare.key, directory.members, devices)) >= MAX_DEVICES_PER_SPARE:
        reason = f"it is the spare of {MAX_DEVICES_PER_SPARE} devices already"
    elif has_failover and not offers_failover(context.facts.annexes, spare.key):
        message = f"{spare.record.name} cannot take over automatically: it needs version 2.1, and nftables with NAT"
        raise LocalError(
            "bad-spare", f"{message} outside an unprivileged container", "name another peer, or use --spare"
        )
    else:
        return spare
    hint = "name another peer: `smeg-cli members --wide` lists them"
    raise LocalError("bad-spare", f"{spare.record.name} cannot be the spare: {reason}", hint)


def possible_failover(context: MeshContext) -> Member | None:
    """A permanent public peer that could take over a device of this node."""
    directory = context.directory
    others = (directory.members[key] for key in sorted(directory.members.peers) if key != directory.own)
    online = (each for each in others if directory.is_up(each.key))
    suitable = (each for each in online if is_public(each) and not each.is_temporary)
    return next((each for each in suitable if offers_failover(context.facts.annexes, each.key)), None)


def describe_spare_peer(spare: Member) -> BackupPeer:
    return {
        "name": spare.record.name,
        "wireguard": wireguard_text(spare.certified.wireguard),
        "endpoints": [str(endpoint) for endpoint in spare.record.wireguard],
        "address": str(spare.address),
    }
