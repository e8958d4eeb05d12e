"""Validates the backup peer (`--spare`) and the key of a new device, and lists the devices that a peer backs up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from smeg.commands.devices import BackupPeer
from smeg.documents.addresses import node_id
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, from_base64, wireguard_text
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.gossip_versions import Since
from smeg.local.context import MeshContext
from smeg.local.lookup import find_member, member_at
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device, backup_peer_of
from smeg.model.devices.proofs import is_proven
from smeg.model.membership.members import Members
from smeg.replacing import replace

MAX_BACKUP_DEVICES = 64
"""Devices for which one peer can be the backup."""


def devices_backed_by(spare: NodeKey, members: Members, devices: Iterable[tuple[NodeKey, Device]]) -> list[Device]:
    """The devices with this backup peer, which serves only the first `MAX_BACKUP_DEVICES`. The list is round-robin by
    primary peer, so that no peer can crowd out the others."""
    counts = Counter[NodeKey | None]()
    ranked = []
    for _, client in devices:
        if backup_peer_of(client, members) == spare:
            counts[client.primary_peer] += 1
            ranked.append((counts[client.primary_peer], client))
    return [client for _, client in sorted(ranked, key=lambda each: each[0])]


def with_backup_peer(
    context: MeshContext, details: DeviceDetails, name: str | None, renewed: Device | None = None
) -> DeviceDetails:
    """The details of a new device, with the peer of this name as its backup peer. Raises `LocalError`."""
    if not name:
        return details
    spare = find_backup_peer(context, name, renewed)
    return replace(details, spare=spare.key, spare_wireguard=spare.certified.wireguard)


def find_backup_peer(context: MeshContext, name: str, renewed: Device | None) -> Member:
    """The peer of this name, if it can back up one more device, not counting `renewed`. Raises `LocalError`."""
    directory = context.directory
    spare = member_at(context, name) or find_member(directory, name)
    renewed_key = renewed.wireguard if renewed is not None else None
    devices = [(peer, client) for peer, client in context.facts.devices.values() if client.wireguard != renewed_key]
    if spare.key == directory.own:
        reason = "it is the device's first peer"
    elif spare.key not in directory.members:
        reason = "it is hidden or in quarantine"
    elif spare.role is not Role.PEER or not spare.record.wireguard:
        reason = "it is a client, so devices cannot connect to it"
    elif spare.record.protocol < Since.BACKUP_PEERS:
        reason = "it runs an older release"
    elif len(devices_backed_by(spare.key, directory.members, devices)) >= MAX_BACKUP_DEVICES:
        reason = f"it is the spare of {MAX_BACKUP_DEVICES} devices already"
    else:
        return spare
    hint = "name another peer: `smeg-cli members --wide` lists them"
    raise LocalError("bad-spare", f"{spare.record.name} cannot be the spare: {reason}", hint)


def with_proof(context: MeshContext, details: DeviceDetails, text: str | None) -> DeviceDetails:
    """The details of a new device, with the key holder's proof that the device belongs to this node. Raises
    `LocalError`, also if another peer already has a device with this key."""
    directory = context.directory
    others = context.facts.listings.get(details.wireguard, ())
    for peer, client in others:
        if peer != directory.own:
            message = f"the device {client.name} of {directory.members[peer].record.name} has this key"
            raise LocalError("key-taken", message, "remove that device first, or make another key")
    if not text:
        return details
    try:
        proof = from_base64(text)
    except ValueError:
        proof = b""
    if not is_proven(proof, details.wireguard, context.mesh, node_id(directory.own)):
        raise LocalError("bad-argument", "the proof is not for this key and this node", "use `smeg-cli device add`")
    return replace(details, proof=proof)


def describe_backup_peer(spare: Member) -> BackupPeer:
    return {
        "name": spare.record.name,
        "wireguard": wireguard_text(spare.certified.wireguard),
        "endpoints": [str(endpoint) for endpoint in spare.record.wireguard],
        "address": str(spare.address),
    }
