"""Merges two copies of a peer's devices: a last-writer-wins map from a device's key to its state.

A device is enabled, disabled or removed. Each change gets a *number*: its time, or more if the device or its name has a
later one. So after a rollback of the peer, the later change wins, whichever copy has it. A removal bans nothing,
because a later change replaces it.

A device that has not changed since 2.0.0 has no state. It is *unnumbered*, and only the peer's list describes it.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import MAX_DEVICES_PER_PEER, MAX_LISTED, Device
from smeg.util.replacing import replace

MAX_REMOVALS = 4000
"""A peer keeps this many of its newest removals."""
_KEPT_OF_NAME = 54
"""Characters of a name that leave room for a suffix."""


class DeviceState(Struct, frozen=True, array_like=True):
    """This is stored and published as a JSON array. The fields after `number` are those of `Device`."""

    wireguard: bytes
    number: Annotated[int, Meta(ge=0)]
    name: str
    expires: int | None = None
    """None if the device is removed."""
    details: DeviceDetails | None = None
    is_listed: bool = True

    @classmethod
    def of(cls, device: Device, number: int) -> DeviceState:
        return cls(device.wireguard, number, device.name, device.expires, device.details, device.is_listed)

    @property
    def is_removed(self) -> bool:
        return self.expires is None

    def to_device(self) -> Device:
        """Raises `ValueError` if a field is invalid."""
        assert self.expires is not None
        return Device(self.name, self.wireguard, self.expires, self.details, is_listed=self.is_listed)


type States = tuple[DeviceState, ...]
"""One for each key, the oldest first."""


def record(states: States, changes: Mapping[bytes, Device | str], at: int) -> States:
    """Number the `changes`, in their order. Each key has its new device, or its name if it is removed. `at` is in Unix
    seconds, or 0 for changes that any concurrent command overrules."""
    by_key = {each.wireguard: each for each in states}
    for key, change in changes.items():
        name = change if isinstance(change, str) else change.name
        earlier = (each.number for each in by_key.values() if each.wireguard == key or each.name == name)
        number = max(at, max(earlier, default=0) + 1)
        by_key[key] = DeviceState(key, number, name) if isinstance(change, str) else DeviceState.of(change, number)
    return _without_old_removals(by_key.values())


def differences(before: Iterable[Device], after: Iterable[Device]) -> dict[bytes, Device | str]:
    """The changes for `record`. Removals come first, so that a renewal's new key has the name's latest change."""
    old = {each.wireguard: each for each in before}
    new = {each.wireguard: each for each in after}
    changes: dict[bytes, Device | str] = {key: each.name for key, each in old.items() if key not in new}
    return changes | {key: each for key, each in new.items() if each != old.get(key)}


def merge(states: Iterable[DeviceState], listed: Iterable[Device] = ()) -> States:
    """The latest state of each key, with no two devices of one name. `listed` supplies the unnumbered devices."""
    by_key: dict[bytes, DeviceState] = {}
    for state in states:
        known = by_key.get(state.wireguard, state)
        by_key[state.wireguard] = state if known == state else max(known, state, key=_precedence)

    unnumbered = [DeviceState.of(each, 0) for each in listed if each.wireguard not in by_key]
    for loser in _overtaken_namesakes([*by_key.values(), *unnumbered]):
        by_key[loser.wireguard] = _set_aside(loser)
    return _without_old_removals(by_key.values())


def _precedence(state: DeviceState) -> tuple[int, bool, bool, bytes]:
    """Of two changes with one number, the one that allows less wins."""
    is_disabled = state.details is not None and state.details.disabled
    return state.number, state.is_removed, is_disabled, msgspec.json.encode(state)


def _overtaken_namesakes(states: Sequence[DeviceState]) -> list[DeviceState]:
    """The devices whose name has a later change with another key. Commands name a device, so that change may have been
    meant for this one, as when a rolled-back peer removes a phone of which it lacks the renewal."""
    present = [each for each in states if not each.is_removed]
    holders = {each.name: each for each in sorted(present, key=_age)}
    removed_at = {each.name: each.number for each in sorted(states, key=_age) if each.is_removed}
    losers = []
    for state in present:
        # An unnumbered device may be newer than any removal.
        has_later_removal = 0 < state.number < removed_at.get(state.name, 0)
        if has_later_removal or holders[state.name] is not state:
            losers.append(state)
    return losers


def _set_aside(state: DeviceState) -> DeviceState:
    """Disable a device under another name. One from `export --static` cannot be disabled, and is removed."""
    name = f"{state.name[:_KEPT_OF_NAME]}-{state.wireguard[:4].hex()}"
    if state.details is None:
        return DeviceState(state.wireguard, state.number + 1, name)
    # Two keys of a renewed device have one IPv4 address, which goes to the one that was `added` first.
    details = replace(state.details.with_disabled(True), typed_name="", added=state.details.added + 1)
    return replace(state, number=state.number + 1, name=name, details=details)


def _age(state: DeviceState) -> tuple[int, bytes]:
    return state.number, state.wireguard


def _without_old_removals(states: Iterable[DeviceState]) -> States:
    ordered = sorted(states, key=_age)
    removals = [each.wireguard for each in ordered if each.is_removed]
    forgotten = set(removals[:-MAX_REMOVALS])
    return tuple(each for each in ordered if each.wireguard not in forgotten)


def devices_of(states: States, listed: Iterable[Device]) -> list[Device]:
    """The devices that are not removed. `listed` supplies the unnumbered ones, and the order."""
    devices = {each.wireguard: each for each in listed}
    for state in states:
        if state.is_removed:
            devices.pop(state.wireguard, None)
        else:
            devices[state.wireguard] = state.to_device()
    return list(devices.values())


def publishable(devices: Sequence[Device], fits: Callable[[Sequence[Device]], bool]) -> tuple[Device, ...]:
    """The `devices` that members can read: two merged lists may exceed the limits. The last ones become unlisted, or
    else are left out. `fits` says whether a list fits into its annex."""
    by_name = {each.name: each for each in devices}
    # A device from `export --static` cannot be unlisted.
    listed = sorted((each for each in by_name.values() if each.is_listed), key=lambda each: each.details is not None)
    del listed[MAX_LISTED:]
    while listed and not fits(listed):
        listed.pop()

    listed_names = {each.name for each in listed}
    unlisted = [name for name, each in by_name.items() if name not in listed_names and each.details is not None]
    kept = listed_names.union(unlisted[:MAX_DEVICES_PER_PEER])
    return tuple(replace(each, is_listed=name in listed_names) for name, each in by_name.items() if name in kept)


def validated(states: States) -> States:
    """Raises `ValueError` if one of these decoded states has an invalid device."""
    devices_of(states, ())
    return states
