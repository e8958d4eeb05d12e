"""Signs an admin's eviction of a device, which may belong to any peer.

It is published in two formats (`smeg/model/devices/evictions.py`): as a mesh-wide setting, which outlasts the admin's
membership, and in an annex of the admin's node, which is all that release 1.3 and older read.
"""

from __future__ import annotations

from smeg.commands.members import Evicted
from smeg.core import Message
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.errors import LocalError
from smeg.local.changes import Change
from smeg.local.context import Behaviour, MeshContext
from smeg.model.devices.device_list import Device
from smeg.model.devices.evictions import LABEL as EVICTED
from smeg.model.devices.evictions import MAX_EVICTED, read_evictions, setting_name, setting_value, signed_body
from smeg.model.mesh_facts import MeshFacts
from smeg.schedule import Schedule


def evict_device(context: MeshContext, peer: NodeKey, device: Device, reason: str = "") -> Change[Evicted]:
    mesh, annexes = context.mesh, context.publisher.annexes
    response: Evicted = {
        "evicted": device.name,
        "peer": node_id(peer),
        "tunnels": [wireguard_text(device.wireguard)],
        "guests": [],
        "ended_tokens": [],
        "warnings": [],
        "changed": True,
    }
    before, _ = read_evictions(mesh, annexes.body(EVICTED))
    if device.wireguard in before:
        context.committer.raise_if_write_failed()
        return Change(response={**response, "changed": False})
    keys = keys_to_evict(context.facts, before, device)
    documents = _sign_setting(context, device.wireguard, reason)
    annexes.set(EVICTED, signed_body(mesh, *context.authority.admin(), keys))
    return Change(documents=documents, response=response, waits_for_annexes=True, retry=True)


def keys_to_evict(facts: MeshFacts, before: frozenset[bytes], device: Device) -> frozenset[bytes]:
    """The keys from `before` and that of `device`. If they do not fit into one annex, keys that no peer lists any more
    are dropped. Raises `LocalError`."""
    keys = before | {device.wireguard}
    if len(keys) > MAX_EVICTED:
        keys &= {*facts.listings_with_evicted, device.wireguard}
    if len(keys) > MAX_EVICTED:
        message = f"{MAX_EVICTED} evicted devices are still connected to a peer"
        raise LocalError("too-many-evicted", message, "evict those peers")
    return keys


class DeviceEvictionUpgrade(Behaviour):
    """Signs the setting for each evicted key that is only in this node's annex, as after an upgrade."""

    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._signed: set[bytes] = set()

    def act(self, schedule: Schedule) -> list[Message]:
        context, directory = self._context, self._context.directory
        # The setting that a command has signed may not be in the directory yet.
        if context.committer.blocks_commands or context.committer.has_failed_changes:
            return []
        in_annex, _ = read_evictions(context.mesh, context.publisher.annexes.body(EVICTED))
        missing = in_annex - directory.facts.settings.evicted_devices - self._signed
        if missing and not directory.is_catching_up and context.authority.is_admin():
            for key in sorted(missing):
                context.committer.commit(Change(documents=_sign_setting(context, key), retry=True))
            self._signed |= missing
        return []


def _sign_setting(context: MeshContext, key: bytes, reason: str = "") -> tuple[bytes, ...]:
    directory = context.directory
    names = (
        f"{device.name}.{directory.members[device.primary_peer or peer].record.name}"
        for peer, device in context.facts.devices.values()
        if device.wireguard == key
    )
    value = setting_value(next(names, ""), reason)
    return context.setting_signer.sign_change(directory.setting(setting_name(key)), lambda _: value).documents
