"""Refuses a new device's name if a member or another peer's device has it.

Only this node's replica is asked, so peers that are cut off from each other can still add namesakes.
"""

from actors.mesh.context import MeshContext
from smeg.commands.devices import MovedDevice
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.errors import LocalError, about_field
from smeg.model.membership.access_state import State
from smeg.model.membership.name_resolution import names_of


@about_field("name")
def check_name_is_free(context: MeshContext, name: str, peer: NodeKey, moved: MovedDevice | None = None) -> None:
    """Raises `LocalError`. `peer` adds the device, and checks its own devices in its saved list, which may be newer.
    The name of a `moved` device is free for its successor."""
    inventory = context.inventory
    mesh = context.directory.mesh_name
    for node in inventory.nodes.values():
        if name in names_of(node.member) and not node.state.is_departed:
            hint = "choose another name"
            if node.state is not State.PRESENT:
                evict = f"smeg-cli evict {mesh} {node.id[:SHORT_ID_LENGTH]}"
                hint += f"; if that member is gone for good, run `{evict}` on an admin"
            raise LocalError("name-taken", f"in {mesh}, {name} already names the member {node.label}", hint)

    replaced = moved["wireguard"] if moved else ""
    for device in inventory.devices.values():
        if wireguard_text(device.device.wireguard) == replaced:
            continue
        if device.name == name and device.peer != peer and device.state is not State.REMOVED:
            holder = device.peer_names[0]
            remove = f"smeg-cli device remove {mesh} {name}.{holder}"
            hint = f"choose another name, or run `{remove}` on an admin, which bans that device for good"
            if device.state is State.PRESENT:
                hint += "; `smeg-cli device renew` gives that device a new file"
            raise LocalError("name-taken", f"in {mesh}, {holder} already has a device called {name}", hint)
