"""Gives the CLI the data for a device's WireGuard config files, and records what the CLI has put into them.

A device's spare peer is in the same file as its own peer, or in a second one. The response also suggests a
`better_peer` if devices can reach another peer more easily than this one.
"""

import msgspec

from actors.mesh.context import MeshContext
from actors.mesh.devices.better_peer import better_peer
from actors.mesh.devices.spare_peers import describe_spare_peer, find_spare_peer, possible_failover
from smeg.commands.devices import AddDeviceRequest, MovedDevice, PreparedDevice, PrepareDeviceRequest
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.errors import LocalError
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device
from smeg.model.devices.files import FileInputs, FileOptions, best_endpoint
from smeg.model.membership.name_resolution import names_of
from smeg.model.settings.owners import GUEST
from smeg.model.settings.tags import tags_of_device
from smeg.util.dns_labels import label_or_text
from smeg.util.replacing import replace


def prepare_config(context: MeshContext, arguments: PrepareDeviceRequest, old: Device | None) -> PreparedDevice:
    """`old` is the existing device, if it is getting a new key. Raises `LocalError`."""
    name = old.name if old is not None else label_or_text(arguments.get("name", ""))
    response: PreparedDevice = {
        "name": name,
        "endpoint": best_endpoint(context.publisher.writer.wanted.wireguard),
        "spare_id": "",
        "options": (old.file_options if old is not None else FileOptions()).fields(),
        "exit": False,
        "namesakes": _others_with_name(context, name, arguments.get("moved")),
        "warnings": [],
    }
    if peer := better_peer(context.directory, context.publisher.writer.wanted):
        response["better_peer"] = peer
    if old is not None:
        response["wireguard"] = wireguard_text(old.wireguard)
        response["guest"] = GUEST in tags_of_device(context.directory.own, old, context.facts.settings.merged_states)

    has_failover = bool(arguments.get("failover"))
    spare_name = arguments.get("failover") or arguments.get("spare")  # None keeps the old one, and "" removes it.
    if old is not None and old.details is not None:
        response["exit"] = old.details.exit
        response["warnings"] += _still_blocked_warnings(context, old, has_namesakes=bool(response["namesakes"]))
        old_spare = NodeKey(old.details.spare)  # Empty if there was none.
        if spare_name is None and old_spare in context.directory.members:
            spare_name = node_id(old_spare)
            has_failover = old.has_failover
        elif spare_name is None and old_spare:
            response["warnings"].append("the spare peer is no longer a member, so the device has none now")

    if spare_name:
        spare = find_spare_peer(context, spare_name, old, has_failover)
        response["spare"] = describe_spare_peer(spare)
        response["spare_id"] = node_id(spare.key)
        response["failover"] = has_failover
        if spare.is_temporary:
            response["warnings"].append(f"the spare {spare.record.name} is temporary, so its tunnel will expire")
    elif candidate := possible_failover(context):
        response["possible_failover"] = candidate.record.name

    own = context.directory.members.get(context.directory.own)
    if own is not None and own.is_temporary:
        response["warnings"].append(f"the peer {own.record.name} is temporary, so the device loses its access with it")
    return response


def _still_blocked_warnings(context: MeshContext, old: Device, has_namesakes: bool) -> list[str]:
    """A new key neither enables a disabled device nor extends an expired one."""
    name = old.name
    target = f"{name}.{context.publisher.record.name}" if has_namesakes else name
    warnings = []
    if old.details is not None and old.details.disabled:
        warnings.append(f"{name} stays disabled until you run `smeg-cli device enable {target}`")
    if context.facts.settings.restriction_of_device(old).has_ended(context.wall()):
        warnings.append(f"{name} stays expired until you run `smeg-cli grant {target} --lasts DURATION`")
    return warnings


def _others_with_name(context: MeshContext, name: str, moved: MovedDevice | None) -> list[str]:
    members = context.directory.members
    own = context.directory.own
    replaced = moved["wireguard"] if moved else ""
    named = ((peer, device) for peer, device in context.facts.devices.values() if device.name == name)
    peers = (device.primary_peer or peer for peer, device in named if wireguard_text(device.wireguard) != replaced)
    namesakes = [each for each in members.values() if name in names_of(each)] if name in members.names else []
    return [
        *(f"the member {member.record.name}" for member in namesakes),
        *(f"a device of {members[peer].record.name}" for peer in peers if peer != own),
    ]


def with_config_file(context: MeshContext, details: DeviceDetails, arguments: AddDeviceRequest) -> DeviceDetails:
    """Record the inputs of the config files in `details`, whose spare peer must be set already. A request without
    `domain` describes no file, and records nothing. Raises `LocalError`."""
    if "domain" not in arguments:
        return details
    fields: dict[str, object] = {
        "domain": arguments["domain"],
        "networks": () if details.exit else arguments.get("networks", ()),
        "endpoint": arguments.get("endpoint") or best_endpoint(context.publisher.writer.wanted.wireguard),
        "endpoint_addresses": arguments.get("endpoint_addresses", ()),
    }
    if "options" in arguments:
        fields["options"] = {option: value for option, value in arguments["options"].items() if value}
    if spare := context.directory.members.get(NodeKey(details.spare)):
        fields |= {"spare_endpoint": best_endpoint(spare.record.wireguard), "spare_address": str(spare.address)}
    try:
        return replace(details, file=msgspec.convert(fields, FileInputs))
    except msgspec.ValidationError as error:
        raise LocalError("bad-argument", f"cannot add the device: {error}", "use `smeg-cli device add`") from None
