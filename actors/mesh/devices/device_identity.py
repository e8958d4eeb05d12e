"""Gives a device what access rules select it by: a verified key, an IPv4 address and tags. Also says who asked."""

from collections.abc import Iterable, Mapping
from typing import Any

from actors.mesh.context import MeshContext
from actors.mesh.newcomers import Newcomer, end_replaced_reach, plan_newcomer
from actors.mesh.restricting import end_warnings, sign_restriction
from smeg.commands.devices import AddDeviceRequest, DeviceAccess, SwitchDeviceRequest
from smeg.commands.values import problem_row
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, from_base64_or_empty
from smeg.errors import LocalError
from smeg.model.devices.details import AdminAction, DeviceDetails
from smeg.model.devices.device_list import Device, listed_by_anybody, spare_peer_of
from smeg.model.devices.device_log import DeviceChange, DeviceEvent
from smeg.model.devices.numbers import choose_address
from smeg.model.devices.proofs import is_proven
from smeg.model.settings import restrictions, tags
from smeg.util.replacing import replace


def with_verified_key(context: MeshContext, details: DeviceDetails, text: str | None) -> DeviceDetails:
    """Check that no other peer lists the new device's key, and add the key holder's proof that the device belongs to
    this node. `text` is the proof in base64. Raises `LocalError`."""
    for peer, device in context.facts.listings.get(details.wireguard, ()):  # The peers that publish this key.
        if peer != context.directory.own:
            message = f"the device {device.name} of {context.directory.members[peer].record.name} has this key"
            raise LocalError("key-taken", message, "remove that device first, or make another key")
    if not text:
        return details
    proof = from_base64_or_empty(text)
    if not is_proven(proof, details.wireguard, context.mesh, node_id(context.directory.own)):
        raise LocalError("bad-argument", "the proof is not for this key and this node", "use `smeg-cli device add`")
    return replace(details, proof=proof)


def with_address(context: MeshContext, details: DeviceDetails, is_listed: bool = True) -> DeviceDetails:
    """The details of a new device of this node, with a free IPv4 address. Raises `LocalError`."""
    directory = context.directory
    own_saved_devices = context.committer.stored.devices
    others = (*own_saved_devices, *listed_by_anybody(directory.facts.annexes))
    network = context.facts.network
    seed = int.from_bytes(details.wireguard)
    address = choose_address(context.mesh, network, directory.own, directory.members, others, seed, is_listed)
    return replace(details, ipv4=str(address), added=context.setting_signer.mesh_time())


def admin_action(context: MeshContext, request: AddDeviceRequest | SwitchDeviceRequest) -> AdminAction | None:
    """The record of a request that this peer runs now. None if it is not from an admin."""
    if request.get("remote"):
        admin = request.get("admin")
    elif context.authority.is_admin():
        admin = node_id(context.authority.admin()[0].key)
    else:
        return None
    return AdminAction(admin, context.setting_signer.mesh_time()) if admin else None


def log_event(context: MeshContext, what: DeviceChange, device: Device, request: Mapping[str, Any]) -> DeviceEvent:
    """The entry in this peer's log for a request that it runs now. `device` already shows the change."""
    details = device.details or DeviceDetails(device.wireguard)
    actions = {
        DeviceChange.ADDED: details.key_made,
        DeviceChange.RENEWED: details.key_made,
        DeviceChange.ENABLED: details.last_enabled,
    }
    # By the equal time, `history` knows that the details and the log describe one command.
    action = actions.get(what)
    at = action.at if action else context.setting_signer.mesh_time()
    admin = request.get("admin", "") if request.get("remote") else ""
    return DeviceEvent(what, at, device.name, device.wireguard, admin, details.ipv4)


def plan_device(context: MeshContext, request: AddDeviceRequest) -> Newcomer:
    """Raises `LocalError`."""
    return plan_newcomer(context, request, "client", request.get("expires"))


def sign_new_device(
    context: MeshContext, peer: NodeKey, device: Device, request: AddDeviceRequest
) -> tuple[tuple[bytes, ...], DeviceAccess]:
    """Sign the tags and the expiry of a device that `peer` adds. Raises `LocalError`."""
    new = plan_device(context, request)
    documents, _ = change_tags(context, peer, device, new.tags)
    documents += end_replaced_reach(context, request)
    access = DeviceAccess(guest=new.is_guest, access_warnings=list(map(problem_row, new.warnings)))

    if new.restriction.ends is not None:
        before = context.facts.settings.restriction_of_device(device)
        documents += sign_restriction(context, restrictions.device_setting_name(device), before, new.restriction)
        access["ends"] = new.restriction.ends
        members = context.directory.members
        serving = (members[key] for key in (peer, spare_peer_of(device, members)) if key is not None and key in members)
        access["access_warnings"] += map(problem_row, end_warnings(serving))
    return tuple(dict.fromkeys(documents)), access


def change_tags(
    context: MeshContext, peer: NodeKey, device: Device, requested: Iterable[str], revoke: bool = False
) -> tuple[tuple[bytes, ...], list[str]]:
    """Sign the change of the tags of a device that `peer` has added. Returns the documents and the resulting tags.
    Raises `LocalError`, also if this node is not an admin and something changes."""
    state = context.directory.setting(tags.device_setting_name(peer, device))
    before = tags.merged_device_tags(device, state)
    checked = tags.parse_tags(requested)
    after = tags.apply_change(before.tags, checked, revoke)
    # Equal tags are signed again to resolve a conflict, in which a revocation has overruled a concurrent grant.
    if not checked or (after == before.tags and not before.overruled):
        return (), sorted(after)
    value = tags.device_value(device, state, after)
    return context.setting_signer.sign_change(state, lambda _: value).documents, sorted(after)
