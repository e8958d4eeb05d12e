"""Keeps this peer's devices equal on its disk, in its annexes and in its tunnels.

The disk may be a backup or a snapshot, and then members have later changes. So at every start, and whenever an annex of
this node arrives that this daemon has not signed, the saved devices are merged with the published ones
(`smeg/model/devices/device_states.py`). No annex is signed before that.
"""

from collections.abc import Iterable, Mapping, Sequence

from actors.mesh.changes import Change
from actors.mesh.context import Behaviour, MeshContext
from actors.mesh.devices.served_devices import ServedDevices
from actors.mesh.mailbox import Outbox
from smeg.documents.annexes import Annex
from smeg.errors import Problem
from smeg.model.devices import device_list, device_log, device_states, state_segments
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_log import DeviceEvent
from smeg.model.devices.device_states import States
from smeg.model.devices.unnumbered_changes import logged_withdrawals, with_saved_changes
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.members import TOO_MANY_DEVICES
from smeg.util.notation import first_few
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule


class OwnDevices(Behaviour):
    def __init__(self, context: MeshContext, served: ServedDevices) -> None:
        self._context = context
        self._committer = context.committer
        self._annexes = context.publisher.annexes
        self._served = served
        self._labels: frozenset[str] = frozenset()  # Of the last annexes, so that obsolete ones are withdrawn.
        self._is_restored = context.committer.stored.stale
        self._left_out: set[str] = set()

    def resume(self, on_disk: Iterable[Annex]) -> None:
        stored = self._committer.stored
        log = _log_in({annex.label: annex.body for annex in sorted(on_disk, key=lambda annex: annex.order)})
        states = with_saved_changes(stored.device_states, stored.devices, log)
        self._committer.stored = replace(stored, device_states=states)

    def changed(self, changes: Mapping[bytes, Device | str], at: int) -> StoredMesh:
        """The mesh's files after these changes. The arguments are those of `device_states.record`."""
        stored = self._committer.stored
        # The states may forget an old removal at once.
        remaining = [each for each in stored.devices if not isinstance(changes.get(each.wireguard), str)]
        return self._files_with(device_states.record(stored.device_states, changes, at), remaining)

    def _files_with(self, states: States, listed: Sequence[Device]) -> StoredMesh:
        devices = device_states.publishable(device_states.devices_of(states, listed), self.fit_into_list)
        return replace(self._committer.stored, devices=devices, device_states=states)

    def fit_into_list(self, devices: Sequence[Device]) -> bool:
        return self._annexes.fits(device_list.LABEL, device_list.body(devices))

    def act(self, schedule: Schedule) -> list[Outbox]:
        return self.merge() if self._annexes.awaits_devices else []

    def merge(self) -> list[Outbox]:
        """Merge the published devices into the saved ones, and announce the result."""
        self._annexes.awaits_devices = self._committer.is_writing_files
        if self._annexes.awaits_devices:
            return []
        stored = self._committer.stored
        bodies = self._annexes.published_bodies()
        listed = self._newest_list()
        states = device_states.merge([*stored.device_states, *state_segments.read_states(bodies)])
        states = device_states.merge([*states, *logged_withdrawals(states, _log_in(bodies))], listed)

        files = self._files_with(states, listed)
        if files != stored:
            self._committer.commit(Change(files=files, retry=True))
        return self.announce()

    def _newest_list(self) -> Sequence[Device]:
        """The list that decides about unnumbered devices. A change is saved before it is signed, so the published list
        is newer only if another daemon may have signed it."""
        saved = self._committer.stored.devices
        published = self._annexes.published
        may_be_newer = self._is_restored or self._annexes.has_received_own
        if not may_be_newer or device_list.LABEL not in published:
            return saved
        # The details may arrive after the list, and a disabled device must not be served meanwhile.
        known = {each.wireguard: each for each in saved}
        listed = device_list.published_devices(published)
        return [each if each.details else known.get(each.wireguard, each) for each in listed]

    def announce(self) -> list[Outbox]:
        """Publish the saved devices, and request tunnels for them."""
        stored = self._committer.stored
        wanted = state_segments.encode_annexes(stored.device_states, self._annexes.published_bodies())
        wanted |= device_list.encode_annexes(stored.devices)
        for label in sorted(self._labels | wanted.keys()):
            self._annexes.set(label, wanted.get(label, b""))
        self._labels = frozenset(wanted)

        served = {each.wireguard for each in stored.devices}
        present = (each for each in stored.device_states if not each.is_removed)
        self._left_out = {each.name for each in present if each.wireguard not in served}
        return [self._served.serve(stored.devices)]

    def problems(self) -> list[Problem]:
        if not self._left_out:
            return []
        names = first_few(sorted(self._left_out))
        message = f"with the devices that members have kept, this peer has too many, so these have no access: {names}"
        return [TOO_MANY_DEVICES.problem(message, "own")]


def _log_in(bodies: Mapping[str, bytes]) -> list[DeviceEvent]:
    return device_log.read_events(bodies.get(label, b"") for label in device_log.LABELS)
