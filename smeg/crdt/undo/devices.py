"""Computes a peer's devices after the undo of an admin's changes, from the peer's annexes in the journal.

Devices are in their peer's list, which no removal of an admin changes. So the peer applies this itself, and the admin
uses it for the preview. Applying it again changes nothing.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping

from msgspec import Struct

from smeg.documents.addresses import node_id
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.documents.removes import Undoing
from smeg.documents.verifier import Verifier
from smeg.model.devices import details, device_list, device_log
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_log import DeviceChange, DeviceEvent
from smeg.model.storage.journal import Past
from smeg.util.replacing import replace

_NEW_KEY = (DeviceChange.ADDED, DeviceChange.RENEWED)
_SWITCHES = (DeviceChange.DISABLED, DeviceChange.ENABLED)


def describes_devices(label: str) -> bool:
    return label == device_list.LABEL or label.startswith((details.LABEL_PREFIX, device_log.LABEL_PREFIX))


class DevicePast(Struct, frozen=True):
    """One peer's devices at the time of a `Past`, and the commands that it has run since."""

    then: Mapping[str, Device] | None
    """By name. None if the journal does not cover that time."""
    later: list[DeviceEvent]
    """The oldest first."""
    earlier: frozenset[DeviceEvent] = frozenset()
    """The `later` ones that only arrived later, as after a restore."""


def device_pasts(past: Past, verifier: Verifier) -> defaultdict[NodeKey, DevicePast]:
    """By peer."""
    then = _annexes_by_peer(past.then or (), verifier)
    found = defaultdict[NodeKey, DevicePast](lambda: DevicePast(None if past.then is None else {}, []))
    for peer, versions in _annexes_by_peer((*past.replaced, *past.documents), verifier).items():
        known = set(_events(then[peer]))
        later = [each for each in _events(versions) if each not in known]
        goes_by_dates = past.then is None or past.was_cut_off
        earlier = frozenset(each for each in later if goes_by_dates and each.at < past.time)
        listed = device_list.published_devices({annex.label: annex for annex in then[peer]})
        found[peer] = DevicePast(None if past.then is None else {each.name: each for each in listed}, later, earlier)
    return found


def _annexes_by_peer(documents: Iterable[bytes], verifier: Verifier) -> defaultdict[NodeKey, list[Annex]]:
    """The oldest first."""
    annexes = (each for each in verifier.read_all(documents) if isinstance(each, Annex))
    found = defaultdict[NodeKey, list[Annex]](list)
    for annex in sorted(annexes, key=lambda each: each.order):
        if describes_devices(annex.label):
            found[annex.node].append(annex)
    return found


def _events(annexes: Iterable[Annex]) -> list[DeviceEvent]:
    segments = (annex.body for annex in annexes if annex.label.startswith(device_log.LABEL_PREFIX))
    return list(dict.fromkeys(device_log.read_events(segments)))


def devices_after(undo: Undoing, past: DevicePast, now: Iterable[Device], evicted: Container[bytes]) -> list[Device]:
    """A recovery takes back all that the admin has done. Any other undo only brings back the devices that are gone,
    because it leaves the admin's own ones to the user (`kept_out`). `evicted` has the keys that stay evicted."""
    devices = {each.name: each for each in now}
    admin = node_id(undo.admin)
    undone = {each for each in past.later if each.admin == admin and each not in past.earlier}
    if undo.is_recovery:
        devices = _without_access_from(undone, devices, past.later)
    if past.then is None:
        return list(devices.values())

    # Somebody else's later command stays in force, even if it builds on an undone one.
    changed_by_others = {each.name for each in past.later if each not in undone}
    keys_in_use = {devices[name].wireguard for name in changed_by_others & devices.keys()}
    names = (past.then.keys() | devices.keys()) - changed_by_others
    if not undo.is_recovery:
        # An earlier key must not return unannounced when the user removes the admin's new one.
        names -= {*devices, *(each.name for each in undone if each.what in _NEW_KEY)}
    for name in sorted(names):
        before, current = past.then.get(name), devices.get(name)
        if before is None or before.wireguard in evicted or before.wireguard in keys_in_use:
            devices.pop(name, None)
        elif current is None or _access(current) != _access(before):
            devices[name] = before
    return list(devices.values())


def _without_access_from(
    undone: Container[DeviceEvent], devices: Mapping[str, Device], events: list[DeviceEvent]
) -> dict[str, Device]:
    """Remove the devices whose keys the admin has made, and disable those that it has enabled last."""
    last_key_events = {each.wireguard: each for each in events if each.what in _NEW_KEY}
    last_switches = {each.name: each for each in events if each.what in _SWITCHES}
    kept: dict[str, Device] = {}
    for name, device in devices.items():
        if last_key_events.get(device.wireguard) in undone:
            continue
        switch = last_switches.get(name)
        was_enabled = switch is not None and switch in undone and switch.what is DeviceChange.ENABLED
        if was_enabled and device.details is not None:
            kept[name] = replace(device, details=device.details.with_disabled(True))
        else:
            kept[name] = device
    return kept


def _access(device: Device) -> tuple[bytes, bool, int]:
    return device.wireguard, device.details is not None and device.details.disabled, device.expires
