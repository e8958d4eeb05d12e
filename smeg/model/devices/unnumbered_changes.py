"""Numbers the changes that 2.0.0 has made to devices with a state (`device_states.py`), after a rollback to it.

That release leaves the states alone, which would undo its changes. Its log of devices shows that these are later. A
list that merely differs from the states proves nothing, because a restore may have put an old one beside them.
"""

from collections.abc import Iterator, Sequence

from smeg.model.devices.device_list import Device
from smeg.model.devices.device_log import DeviceChange, DeviceEvent
from smeg.model.devices.device_states import DeviceState, States, devices_of, differences, record
from smeg.util.replacing import replace


def with_saved_changes(states: States, saved: Sequence[Device], log: Sequence[DeviceEvent]) -> States:
    """The states of this disk, with the changes in its `saved` devices if its `log` has an event after all states."""
    if not states or not any(event.at > states[-1].number for event in log):
        return states
    numbered = {each.wireguard for each in states}
    changes = differences(devices_of(states, ()), (each for each in saved if each.wireguard in numbered))
    return record(states, changes, at=0)


def logged_withdrawals(states: States, log: Sequence[DeviceEvent]) -> Iterator[DeviceState]:
    """The removals and suspensions in a `log` that are later than the states. They are all that is left of 2.0.0's
    changes if the disk is from before them."""
    numbers = {each.wireguard: each.number for each in states}
    last_by_name = {event.name: event for event in log}
    for state in states:
        event = last_by_name.get(state.name)
        if state.is_removed or event is None or event.at <= max(state.number, numbers.get(event.wireguard, 0)):
            continue
        if event.what is DeviceChange.REMOVED or event.wireguard != state.wireguard:
            yield DeviceState(state.wireguard, event.at, state.name)
        elif event.what is DeviceChange.DISABLED and state.details is not None:
            yield replace(state, number=event.at, details=state.details.with_disabled(True))
