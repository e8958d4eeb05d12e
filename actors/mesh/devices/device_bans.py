"""Signs the setting that bans a device's key (`smeg/model/devices/evictions.py`)."""

from actors.mesh.context import MeshContext
from smeg.documents.addresses import overlay_address
from smeg.model.devices.evictions import setting_name, setting_value


def sign_eviction(context: MeshContext, key: bytes, reason: str = "") -> tuple[bytes, ...]:
    state = context.directory.setting(setting_name(key))
    value = setting_value(_device_name(context, key), reason)
    return context.setting_signer.sign_change(state, lambda _: value).documents


def _device_name(context: MeshContext, key: bytes) -> str:
    """DEVICE.PEER, with the device's primary peer. Empty if the device is unknown."""
    entry = context.inventory.devices.get(overlay_address(context.mesh, key))
    return f"{entry.name}.{entry.peer_names[0]}" if entry is not None else ""
