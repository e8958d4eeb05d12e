"""Computes a peer's devices after the undo of an admin's changes, from the peer's annexes in the journal.

Devices are in their peer's list, which no removal of an admin changes. So the peer applies this itself, and the admin
uses it for the preview. Applying it again changes nothing.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping

from msgspec import Struct, field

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
    made: Mapping[bytes, Device] = field(default_factory=dict)
    """By key, the devices that the `later` commands have added or renewed, as they were at first."""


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
        by_name = None if past.then is None else {each.name: each for each in listed}
        made = _first_versions(versions, {each.wireguard for each in later if each.what in _NEW_KEY})
        found[peer] = DevicePast(by_name, later, earlier, made)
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


def _first_versions(annexes: Iterable[Annex], keys: Container[bytes]) -> dict[bytes, Device]:
    """By key. `annexes` are all versions, the oldest first."""
    describing = defaultdict[bytes, dict[str, Annex]](dict)
    for annex in annexes:
        for key in _keys_in(annex):
            if key in keys:
                describing[key].setdefault(annex.label, annex)

    found: dict[bytes, Device] = {}
    for key, by_label in describing.items():
        found |= {each.wireguard: each for each in device_list.published_devices(by_label) if each.wireguard == key}
    return found


def _keys_in(annex: Annex) -> list[bytes]:
    if annex.label == device_list.LABEL:
        return [each.wireguard for each in device_list.read_body(annex.body)]
    described = details.read_body(annex.body) if annex.label.startswith(details.LABEL_PREFIX) else None
    return [] if described is None else [described.wireguard]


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

    rightful = _replay(past.then, (each for each in past.later if each not in undone), past.made)
    # Somebody else's later command stays in force, even if it builds on an undone one.
    last_events = {each.name: each for each in past.later}
    changed_by_others = {name for name in devices.keys() & last_events.keys() if last_events[name] not in undone}
    keys_in_use = {devices[name].wireguard for name in changed_by_others}
    names = (rightful.keys() | devices.keys()) - changed_by_others
    if not undo.is_recovery:
        # An earlier key must not return unannounced when the user removes the admin's new one.
        names -= {*devices, *(each.name for each in undone if each.what in _NEW_KEY)}
    for name in sorted(names):
        before, current = rightful.get(name), devices.get(name)
        if before is None or before.wireguard in evicted or before.wireguard in keys_in_use:
            devices.pop(name, None)
        elif current is None or _access(current) != _access(before):
            devices[name] = before
    return list(devices.values())


def _replay(
    then: Mapping[str, Device], events: Iterable[DeviceEvent], made: Mapping[bytes, Device]
) -> dict[str, Device]:
    """The devices by name, if only these commands had run."""
    devices = dict(then)
    for event in events:
        device = devices.pop(event.name, None)
        if event.what in _NEW_KEY:
            device = made.get(event.wireguard)
        if device is None or event.what is DeviceChange.REMOVED:
            continue
        if event.what is DeviceChange.DISABLED:
            device = _switched(device, disabled=True)
        elif event.what is DeviceChange.ENABLED and event.wireguard == device.wireguard:
            device = _switched(device, disabled=False)
        devices[event.name] = device
    return devices


def _without_access_from(
    undone: Container[DeviceEvent], devices: Mapping[str, Device], events: list[DeviceEvent]
) -> dict[str, Device]:
    """Remove the devices whose keys the admin has made, and disable those that only it has enabled. This needs only the
    log, and so is repeated long after the journal has forgotten the theft."""
    last_key_events = {each.wireguard: each for each in events if each.what in _NEW_KEY}
    enabled = _enabled_by(undone, events)
    kept = (each for each in devices.values() if last_key_events.get(each.wireguard) not in undone)
    return {each.name: _switched(each, disabled=True) if each.wireguard in enabled else each for each in kept}


def _enabled_by(undone: Container[DeviceEvent], events: list[DeviceEvent]) -> set[bytes]:
    """The keys that were disabled before the undone switches. The log has only switches that have changed something."""
    first_undone_switches: dict[bytes, DeviceChange] = {}
    keys: dict[str, bytes] = {}
    for event in events:
        if event.what in _SWITCHES and event in undone:
            first_undone_switches.setdefault(event.wireguard, event.what)
        elif event.what in _SWITCHES:
            first_undone_switches.pop(event.wireguard, None)
        elif event.what is DeviceChange.RENEWED and keys.get(event.name) in first_undone_switches:
            first_undone_switches[event.wireguard] = first_undone_switches[keys[event.name]]
        keys[event.name] = event.wireguard
    return {key for key, switch in first_undone_switches.items() if switch is DeviceChange.ENABLED}


def _switched(device: Device, disabled: bool) -> Device:
    return device if device.details is None else replace(device, details=device.details.with_disabled(disabled))


def _access(device: Device) -> tuple[bytes, bool, int]:
    return device.wireguard, device.details is not None and device.details.disabled, device.expires
