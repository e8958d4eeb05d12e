"""A node whose state was restored from a backup: it takes back what it has published since, and replaces the
machine that the backup comes from.

The other members know the newest record and annexes of this node. So it waits for these before it publishes anything.
Then it says in an annex when it was restored. A daemon that finds a later time there than its own runs with an older
copy of the state, and ends its membership.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from smeg import messages as m
from smeg.core import Message
from smeg.documents.annexes import Annex
from smeg.documents.records import Record, read_record
from smeg.errors import Problem
from smeg.local.contacts import introduce
from smeg.local.context import MeshContext
from smeg.local.record import resigned_far_ahead
from smeg.local.saving import Purpose
from smeg.model.device_evictions import LABEL as EVICTED
from smeg.model.restored import LABEL, REPLACED, body, restored_at
from smeg.model.static_clients import LABEL as STATIC
from smeg.model.static_clients import read_body

LONGEST = 10.0
"""seconds to wait for documents that are newer than the backup."""
QUIET = 1.0
"""seconds to wait for more of them after the last one."""
INTRODUCE_TO = 2
"""How many contacts learn at once that this node was restored."""


class Restored:
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._node = context.directory.own
        self._progress = context.progress
        self._publishing = context.publishing
        self._saving = context.saving
        self._record: Record | None = None
        """The newest record of this node that the members know."""
        self._annexes: Mapping[str, Annex] = {}
        """The annexes of this node that the members know, by label."""
        self._wait_until = 0.0

    def begin(self, now: float) -> float:
        """Returns until when this node waits for the others, at the latest."""
        self._publishing.paused = self._saving.stored.stale
        self._wait_until = now + LONGEST if self._publishing.paused else now
        return self._wait_until

    def update(self, message: Message, now: float) -> None:
        before = self._record, self._annexes
        match message:
            case m.MembersChanged():
                own = message.members.get(self._node)
                self._record = own.record if own is not None else None
            case m.AnnexesChanged():
                self._annexes = message.annexes.get(self._node, {})
        if self._publishing.paused and self._progress.is_member and before != (self._record, self._annexes):
            self._progress.settled_at = min(self._wait_until, now + QUIET)

    def replaced(self) -> Problem | None:
        """The problem, if this node's state was restored on another machine."""
        stored = self._saving.stored
        if stored.stale or self._last_restored_at() <= stored.restored:
            return None
        message = f"another machine has taken the place of this one in {stored.name}: a backup was restored there"
        return Problem(REPLACED, message, "to add this machine as another member, run `smeg-cli up CODE` here")

    def _last_restored_at(self) -> int:
        """When the state of this node was restored last, as far as the members know."""
        return restored_at(self._annexes[LABEL].body) if LABEL in self._annexes else 0

    def finish(self, now: float) -> list[Message]:
        """Take back the description and the static clients that the others know, and publish from now on."""
        annexes, stored = self._publishing.annexes, self._saving.stored
        out: list[Message] = []
        if self._publishing.paused:
            self._publishing.paused = False
            writer, record = self._publishing.writer, self._publishing.record
            if self._record is not None and self._record.counter > record.counter:
                record = self._record
            resigned = resigned_far_ahead(record, self._context.keys.identity, self._context.random)
            writer.resume(read_record(resigned))
            writer.set_profile(record.profile)
            if EVICTED in self._annexes:
                annexes.set(EVICTED, self._annexes[EVICTED].body)
            stored = replace(
                stored,
                profile=record.profile,
                statics=read_body(self._annexes[STATIC].body) if STATIC in self._annexes else stored.statics,
                restored=max(stored.restored, self._last_restored_at() + 1),
                stale=False,
            )
            out = self._saving.save_files(
                Purpose.RESTORED, stored, now, publish=(resigned.raw,), on_saved=self._introduce
            )
        annexes.set(LABEL, body(stored.restored))
        return out

    def _introduce(self, now: float) -> list[Message]:
        """If this node was evicted after the backup, it learns that only from a member to which it introduces
        itself."""
        stored = self._saving.stored
        return introduce(stored, self._publishing.record, stored.contacts[:INTRODUCE_TO])
