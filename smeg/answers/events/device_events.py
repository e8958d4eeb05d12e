"""The events of devices. Every member finds them in the annexes of the devices' peers."""

from __future__ import annotations

from collections.abc import Iterator

from smeg.answers.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.model.devices import sightings
from smeg.model.devices.static_clients import LABEL, StaticClient, published
from smeg.model.membership.annex_table import Annexes, labelled


def device_changes(view: MeshView, new: Annexes) -> Iterator[tuple[str, str, str]]:
    """The kind, the device's name and the text of each event. `view` still has the annexes from before."""
    old = view.facts.annexes
    if new is old:
        return
    has_new_sightings = labelled(old, sightings.LABEL) is not labelled(new, sightings.LABEL)
    for peer in sorted({*labelled(old, LABEL), *labelled(new, LABEL)}):
        if peer not in view.table or (old.get(peer) is new.get(peer) and not has_new_sightings):
            continue
        before, after = ({client.name: client for client in published(each.get(peer, {}))} for each in (old, new))
        where = f"on {view.display_name(peer)}"
        for name in sorted(before.keys() - after.keys()):
            yield "device-removed", name, where
        for name, client in after.items():
            if name not in before:
                yield "device-added", name, where
            elif client.wireguard != before[name].wireguard:
                yield "device-renewed", name, where
            elif (now := client.details) and (then := before[name].details) and now.disabled != then.disabled:
                yield "device-disabled" if now.disabled else "device-enabled", name, where
            # A node that has just joined also learns of connections from long ago.
            is_followed = name in before or peer == view.own
            if is_followed and not _seen_by(old, peer, client) and (seen_by := _seen_by(new, peer, client)):
                yield "device-connected", name, f"for the first time, to {view.display_name(seen_by)}"


def _seen_by(annexes: Annexes, first_peer: NodeKey, client: StaticClient) -> NodeKey | None:
    """A peer of the device that has ever had a handshake with it."""
    peers = (first_peer,) if client.details is None else (first_peer, NodeKey(client.details.spare))
    return next((peer for peer in peers if sightings.sighting(annexes, peer, client.wireguard).at), None)
