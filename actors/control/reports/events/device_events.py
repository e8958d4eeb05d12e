"""Derives events such as `device-added` by diffing the annexes in which peers list their devices and handshakes."""

from collections.abc import Iterator

from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model.devices import handshake_reports
from smeg.model.devices.device_list import LABEL, Device, published_devices
from smeg.model.membership.annex_table import Annexes, annexes_with_label
from smeg.model.mesh_facts import MeshFacts


def expiry_changes(view: MeshView, new: MeshFacts) -> Iterator[tuple[str, str, str]]:
    """Like `device_changes`, for the devices that have expired, or that were extended after their end."""
    old = view.facts
    if new.settings is old.settings and old.is_valid_at(new.wall):
        return
    for peer, device in old.devices.values():
        where = f"on {view.display_name(device.primary_peer or peer)}"
        had_ended = old.settings.restriction_of_device(device).has_ended(old.wall)
        has_ended = new.settings.restriction_of_device(device).has_ended(new.wall)
        if device.expires <= new.wall or (has_ended and not had_ended):
            yield "device-expired", device.name, where
        elif had_ended and not has_ended:
            yield "device-extended", device.name, where


def device_changes(view: MeshView, new: Annexes) -> Iterator[tuple[str, str, str]]:
    """The kind, the device's name and the text of each event. `view` still has the old annexes."""
    old = view.facts.annexes
    # Annexes are immutable, and `new` shares its unchanged parts with `old`. So `is` detects changes.
    if new is old:
        return
    has_same_reports = _has_same_handshake_reports(old, new)
    peers_with_devices = {*annexes_with_label(old, LABEL), *annexes_with_label(new, LABEL)}
    for peer in sorted(peers_with_devices):
        is_unchanged = old.get(peer) is new.get(peer) and has_same_reports
        if peer in view.table and not is_unchanged:
            yield from _changes_on_peer(view, new, peer)


def _has_same_handshake_reports(old: Annexes, new: Annexes) -> bool:
    for label in handshake_reports.LABELS:
        before = annexes_with_label(old, label)
        after = annexes_with_label(new, label)
        both_are_empty = not before and not after
        if before is not after and not both_are_empty:
            return False
    return True


def _changes_on_peer(view: MeshView, new: Annexes, peer: NodeKey) -> Iterator[tuple[str, str, str]]:
    old = view.facts.annexes
    before = _devices_by_name(old, peer)
    after = _devices_by_name(new, peer)
    where = f"on {view.display_name(peer)}"
    for name in sorted(before.keys() - after.keys()):
        yield "device-removed", name, where

    for name, device in after.items():
        if kind := _change_kind(before.get(name), device):
            yield kind, name, where

        # Skip other peers' new devices: after joining, this node also learns of first connections from long ago.
        is_tracked = name in before or peer == view.own
        awaits_first_handshake = is_tracked and not _handshake_peer(old, peer, device)
        if not awaits_first_handshake:
            continue
        if first_peer := _handshake_peer(new, peer, device):
            yield "device-connected", name, f"for the first time, to {view.display_name(first_peer)}"


def _devices_by_name(annexes: Annexes, peer: NodeKey) -> dict[str, Device]:
    return {device.name: device for device in published_devices(annexes.get(peer, {}))}


def _change_kind(old: Device | None, new: Device) -> str | None:
    if old is None:
        return "device-added"
    if new.wireguard != old.wireguard:
        return "device-renewed"
    if new.details and old.details and new.details.disabled != old.details.disabled:
        return "device-disabled" if new.details.disabled else "device-enabled"
    return None


def _handshake_peer(annexes: Annexes, primary_peer: NodeKey, device: Device) -> NodeKey | None:
    """The device's primary or spare peer, if that peer has ever reported a handshake with the device."""
    peers = (primary_peer,) if device.details is None else (primary_peer, NodeKey(device.details.spare))
    with_handshake = (peer for peer in peers if handshake_reports.published_report(annexes, peer, device.wireguard).at)
    return next(with_handshake, None)
