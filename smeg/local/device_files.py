"""Records what goes into the files of a new device."""

from __future__ import annotations

import msgspec

from smeg.commands.devices import AddingWithDetails
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.local.context import MeshContext
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.files import FileFacts, best_endpoint
from smeg.replacing import replace


def with_file(context: MeshContext, details: DeviceDetails, arguments: AddingWithDetails) -> DeviceDetails:
    """The details of a new device, whose spare peer is chosen, with the facts of its files. Raises `LocalError`."""
    if "domain" not in arguments:
        return details
    facts = {
        "domain": arguments["domain"],
        "networks": () if details.exit else arguments.get("networks", ()),
        "endpoint": best_endpoint(context.publishing.record.wireguard),
    }
    if spare := context.directory.members.get(NodeKey(details.spare)):
        facts |= {"spare_endpoint": best_endpoint(spare.record.wireguard), "spare_address": str(spare.address)}
    try:
        return replace(details, file=msgspec.convert(facts, FileFacts))
    except msgspec.ValidationError as error:
        raise LocalError("bad-argument", f"cannot add the device: {error}", "use `smeg-cli device add`") from None
