"""Restores this peer's devices when the removal of an admin undoes its changes (`smeg/crdt/undo/devices.py`).

That is repeated at each start while the journal may cover it, so that neither a crash nor a restore loses it.
"""

from actors.mesh.changes import Change
from actors.mesh.context import Behaviour, MeshContext
from actors.mesh.devices.own_devices import OwnDevices
from actors.mesh.journal_reader import JournalReader
from actors.mesh.mailbox import Outbox, Update
from smeg import messages as m
from smeg.crdt.undo.devices import device_pasts, devices_after
from smeg.documents.removes import Undoing
from smeg.errors import Problem
from smeg.model.devices.device_list import still_valid
from smeg.model.devices.device_states import differences
from smeg.model.storage.journal import Past
from smeg.util.schedule import Schedule

_LONGEST_ABSENCE = 365 * 24 * 3600
"""A peer's journal does not age while the peer is off."""


class UndoneDevices(Behaviour):
    def __init__(self, context: MeshContext, devices: OwnDevices) -> None:
        self._context = context
        self._devices = devices
        self._journal = JournalReader(context.mesh)
        self._undoings: tuple[Undoing, ...] = ()
        self._applied: set[Undoing] = set()
        self._awaited: Undoing | None = None

    def update(self, message: Update, now: float) -> None:
        self._journal.update(message)
        if isinstance(message, m.AuthorityChanged):
            self._undoings = message.undoings

    def act(self, schedule: Schedule) -> list[Outbox]:
        context = self._context
        if self._applied.issuperset(self._undoings) or not self._is_settled(schedule.now):
            self._awaited = None  # The journal may lack what is being changed.
            return []
        if self._awaited not in self._undoings:
            self._awaited = next(each for each in self._undoings if each not in self._applied)
            self._journal.ask(self._awaited.since)
        undoing = self._awaited
        assert undoing is not None

        is_relevant = undoing.since > context.wall() - _LONGEST_ABSENCE and self._may_have_had_devices()
        past = self._journal.take()
        if is_relevant and past is None:
            return self._journal.act(schedule)
        self._applied.add(undoing)
        self._awaited = None
        schedule.acted = True  # Another undo may be waiting.
        return self._restore(undoing, past) if past is not None else []

    def _is_settled(self, now: float) -> bool:
        context = self._context
        is_changing = context.has_pending_change(now) or context.committer.is_writing_files
        return not (is_changing or context.publisher.annexes.awaits_devices or context.directory.is_catching_up)

    def _may_have_had_devices(self) -> bool:
        stored = self._context.committer.stored
        return bool(stored.devices or stored.device_states)

    def _restore(self, undoing: Undoing, past: Past) -> list[Outbox]:
        context = self._context
        saved = context.committer.stored.devices
        own_past = device_pasts(past, context.verifier)[context.directory.own]
        wanted = devices_after(undoing, own_past, saved, context.facts.evicted_devices)
        changes = differences(still_valid(saved, context.wall()), still_valid(wanted, context.wall()))
        if not changes:
            return []
        files = self._devices.changed(changes, context.setting_signer.mesh_time())
        context.committer.commit(Change(files=files, retry=True))
        return self._devices.announce()

    def problems(self) -> list[Problem]:
        return self._journal.problems
