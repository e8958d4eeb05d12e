"""Derives the audit log's entries about devices from their peers' annexes.

They come from each peer's log (`device_log.py`). A device's details outlast that log, and supply the admins' commands
that it lacks. The peer alone signs both, so an entry that names an admin also names the peer as its source.
"""

from collections.abc import Iterator, Mapping

from smeg.crdt.document_store import DocumentStore
from smeg.crdt.history_entry import HistoryEntry
from smeg.documents.addresses import node_id
from smeg.documents.annexes import Annex
from smeg.documents.certificates import MAX_TIME, AdminCertificate, Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.devices import details as device_details
from smeg.model.devices import device_list, device_log
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_log import DeviceChange, DeviceEvent


def device_entries(store: DocumentStore) -> Iterator[HistoryEntry]:
    admins = _admin_keys_by_id(store)
    for peer, annexes in _annexes_of_peers(store):
        peer_name = store.replica.records[peer].name
        for position, event in enumerate(_events(annexes)):
            source = f"according to {peer_name}" if event.admin else ""
            if event.admin and event.admin not in admins:
                source = "for an unknown admin"
            key = f"WireGuard key {wireguard_text(event.wireguard)}"
            yield HistoryEntry(
                at=event.at,
                what=event.what,
                about=event.wireguard,
                by=admins.get(event.admin, peer),
                detail=f"{source}; {key}" if source else key,
                version=position,
                name=f"{event.name}.{peer_name}",
                device=event.wireguard,
                device_name=event.name,
                summary=source,
            )


def device_documents(store: DocumentStore) -> Iterator[bytes]:
    """The annexes from which `device_entries` follow."""
    prefixes = device_log.LABEL_PREFIX, device_details.LABEL_PREFIX
    for _, annexes in _annexes_of_peers(store):
        for label, annex in sorted(annexes.items()):
            is_about_devices = label == device_list.LABEL or label.startswith(prefixes)
            if is_about_devices and annex.body:
                yield annex.raw


def _annexes_of_peers(store: DocumentStore) -> Iterator[tuple[NodeKey, Mapping[str, Annex]]]:
    """A client can have no devices, so it cannot add lines either."""
    for node in sorted(store.replica.annexes):
        certified = store.roster.certified(node)
        if certified is not None and certified.role is Role.PEER:
            yield node, store.replica.annexes[node]


def _admin_keys_by_id(store: DocumentStore) -> dict[str, bytes]:
    admins = (each for each in store.chain.issuers.values() if isinstance(each, AdminCertificate))
    return {node_id(NodeKey(key)): key for admin in admins for key in (admin.key, admin.root)}


def _events(annexes: Mapping[str, Annex]) -> list[DeviceEvent]:
    logged = device_log.read_events(annexes[label].body for label in device_log.LABELS if label in annexes)
    known = {(event.name, event.at) for event in logged}
    unlogged = []
    for device in device_list.published_devices(annexes):
        unlogged += [event for event in _events_in_details(device) if (event.name, event.at) not in known]
    return [*unlogged, *logged]


def _events_in_details(device: Device) -> Iterator[DeviceEvent]:
    details = device.details
    if details is None:
        return
    # A renewal keeps the time `added`.
    is_renewed = details.key_made is not None and details.key_made.at > details.added
    key_change = DeviceChange.RENEWED if is_renewed else DeviceChange.ADDED
    for what, action in ((key_change, details.key_made), (DeviceChange.ENABLED, details.last_enabled)):
        if action is not None and 0 <= action.at <= MAX_TIME:
            yield DeviceEvent(what, action.at, device.name, device.wireguard, action.admin)
