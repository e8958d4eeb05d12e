"""Derives the events about devices, such as `device-added`, by diffing the annexes that the devices' peers publish."""

from __future__ import annotations

from collections.abc import Iterator

from smeg.answers.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model.devices import handshake_reports
from smeg.model.devices.device_list import LABEL, Device, published_devices
from smeg.model.membership.annex_table import Annexes, labelled


def device_changes(view: MeshView, new: Annexes) -> Iterator[tuple[str, str, str]]:
    """The kind, the device's name and the text of each event. `view` still has the old annexes."""
    old = view.facts.annexes
    if new is old:
        return
    has_new_sightings = labelled(old, handshake_reports.LABEL) is not labelled(new, handshake_reports.LABEL)
    for peer in sorted({*labelled(old, LABEL), *labelled(new, LABEL)}):
        if peer not in view.table or (old.get(peer) is new.get(peer) and not has_new_sightings):
            continue
        before, after = (
            {device.name: device for device in published_devices(each.get(peer, {}))} for each in (old, new)
        )
        where = f"on {view.display_name(peer)}"
        for name in sorted(before.keys() - after.keys()):
            yield "device-removed", name, where
        for name, device in after.items():
            if name not in before:
                yield "device-added", name, where
            elif device.wireguard != before[name].wireguard:
                yield "device-renewed", name, where
            elif (
                (new_details := device.details)
                and (old_details := before[name].details)
                and new_details.disabled != old_details.disabled
            ):
                yield "device-disabled" if new_details.disabled else "device-enabled", name, where
            # Skip devices that are new to this node: after joining, it also learns of first connections from long ago.
            is_recent = name in before or peer == view.own
            if (
                is_recent
                and not _handshake_peer(old, peer, device)
                and (connected_to := _handshake_peer(new, peer, device))
            ):
                yield "device-connected", name, f"for the first time, to {view.display_name(connected_to)}"


def _handshake_peer(annexes: Annexes, primary_peer: NodeKey, device: Device) -> NodeKey | None:
    """The device's primary or backup peer, if that has ever reported a handshake with the device."""
    peers = (primary_peer,) if device.details is None else (primary_peer, NodeKey(device.details.spare))
    return next(
        (peer for peer in peers if handshake_reports.published_report(annexes, peer, device.wireguard).at), None
    )
