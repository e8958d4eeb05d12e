"""The one way in which this node changes anything in a mesh: on disk first, then on the wire.

A command or a timer describes what it wants as a `Change`. `Committer.commit` does the rest, always in this order:

1. The Store actor writes the change (`SaveMesh` if the mesh's files change, otherwise `SaveOwn`).
2. The Membership actor gets the documents in a `Publish`, and treats them like those of any other node: they count on
   this node, and gossip takes them to all members.
3. The user gets the answer, and `Published` tells this actor that its directory shows the change.

So a counter never goes back, even after a crash. If the change cannot be written, it is undone and the user gets the
problem. If the store does not answer, the change is sent again, which is harmless.

The files of a mesh change one at a time, so timers that change them wait (`is_writing_files`). Commands wait until all
earlier changes have taken these steps (`blocks_commands`).

Most fields of this node's record, and its annexes, need no `Change` of their own. A behaviour only sets the new value,
and `publisher` commits the next document.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic

from msgspec import Struct

from smeg import messages as m
from smeg.commands.declaration import R
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.replacing import replace
from smeg.schedule import Schedule

RETRY_AFTER = 5.0
"""Seconds after which a change is sent to the store again."""


class Change(Struct, Generic[R], frozen=True, kw_only=True):
    """The documents and files that a command or a timer saves. If there are none, only the answer is sent."""

    documents: tuple[bytes, ...] = ()
    """Signed documents to save and publish."""
    files: StoredMesh | None = None
    """The new contents of the mesh's files."""
    response: R | None = None
    """The result of the command. None if another actor reports the success."""
    waits_for_annexes: bool = False
    """Whether the command has changed an annex. Then it is answered when the next annexes are on disk."""
    retry: bool = False
    """Whether a failed write is repeated until it succeeds, instead of undoing the change."""
    blocks_commands: bool = True
    """False for routine documents that no command reads. A stream of those must not keep commands waiting."""
    on_saved: Callable[[float], list[Message]] = lambda now: []
    on_failed: Callable[[Problem, float], list[Message]] = lambda problem, now: []


class _PendingChange(Struct):
    change: Change[Any]
    files_before: StoredMesh
    replies: list[m.Reply]
    """The answers to send if the change succeeds."""
    send_at: float = 0.0
    failure: Problem | None = None
    """Why the store could not write the change so far."""


class Committer:
    def __init__(self, stored: StoredMesh) -> None:
        self.stored = stored
        """The contents of the mesh's files, including a change that is being written."""
        self._last_number = 0
        self._pending: dict[int, _PendingChange] = {}
        """By the number with which the store answers."""
        self._being_published: set[int] = set()
        """The numbers of the changes that hold commands, and are on disk but not yet in the directory."""
        self._ready_replies: list[m.Reply] = []
        self._replies_after_annexes: list[m.Reply] = []

    @property
    def is_writing_files(self) -> bool:
        """Whether a change of the files may still be undone. No other one is committed meanwhile."""
        return any(each.change.files is not None and not each.change.retry for each in self._pending.values())

    @property
    def blocks_commands(self) -> bool:
        """Whether a change that commands have to see is on its way into the directory. A change that the store has
        refused does not count, because the disk may stay full for days."""
        being_written = (each.change for each in self._pending.values() if each.failure is None)
        return bool(self._being_published) or any(change.blocks_commands for change in being_written)

    @property
    def has_failed_changes(self) -> bool:
        return any(each.failure is not None for each in self._pending.values())

    @property
    def has_unpublished_documents(self) -> bool:
        return any(each.change.documents for each in self._pending.values())

    def check_written(self) -> None:
        """Raise `LocalError` if the store could not write something, and has not done so since."""
        for pending in self._pending.values():
            if pending.failure is not None:
                raise LocalError(pending.failure.code, pending.failure.message, pending.failure.hint)

    def commit(self, change: Change[Any], ticket: int | None = None) -> None:
        """Save, publish and answer. `ticket` identifies the request of a user, if there is one."""
        self._add(change, [m.Reply(ticket, change.response)] if ticket is not None else [])

    def commit_annexes(self, documents: tuple[bytes, ...], blocks_commands: bool = True) -> None:
        """Commit the next annexes, and answer the commands that wait for them."""
        self._add(Change(documents=documents, retry=True, blocks_commands=blocks_commands), self._replies_after_annexes)
        self._replies_after_annexes = []

    def reply_without_annexes(self) -> None:
        """Answer the commands that wait for the next annexes, because those on disk are up to date."""
        self._ready_replies += self._replies_after_annexes
        self._replies_after_annexes = []

    def _add(self, change: Change[Any], replies: list[m.Reply]) -> None:
        if change.files is None and not change.documents:
            self._ready_replies += self._hold_for_annexes(change, replies)
            return
        self._last_number += 1
        self._pending[self._last_number] = _PendingChange(change, self.stored, replies)
        if change.files is not None:
            self.stored = change.files

    def _hold_for_annexes(self, change: Change[Any], replies: list[m.Reply]) -> list[m.Reply]:
        """The documents and files of this change are on disk. Returns the answers that need not wait any longer."""
        if not change.waits_for_annexes:
            return replies
        self._replies_after_annexes += replies
        # The next annexes wait until the failed changes are written, so these are repeated now.
        for pending in self._pending.values():
            if pending.failure is not None:
                pending.send_at = 0.0
        return []

    def act(self, schedule: Schedule) -> list[Message]:
        """Send the new changes to the store, and repeat those that are due."""
        out: list[Message] = [*self._ready_replies]
        self._ready_replies = []
        for number, pending in self._pending.items():
            if schedule.is_due(pending.send_at):
                pending.send_at = schedule.now + RETRY_AFTER
                out.append(self._store_request(number, pending))
        return out

    def _store_request(self, number: int, pending: _PendingChange) -> m.SaveMesh | m.SaveOwn:
        documents = pending.change.documents
        if pending.change.files is None:
            return m.SaveOwn(self.stored.id, documents, number)
        forget_root = pending.files_before.root_seed is not None and self.stored.root_seed is None
        # A repeated change writes the current files, so that it does not undo a later change.
        return m.SaveMesh(replace(self.stored, documents=documents), number, forget_root)

    # Answers of the Store and Membership actors. A change that was repeated may get several.

    def saved(self, number: int, now: float) -> list[Message]:
        pending = self._pending.pop(number, None)
        if pending is None:
            return []
        documents = pending.change.documents
        replies = self._hold_for_annexes(pending.change, [each for each in pending.replies if each.result is not None])
        following = pending.change.on_saved(now)
        if not documents:
            return [*following, *replies]
        # Membership passes a reply on once the documents count, because the user's next command may need them.
        publish = [m.Publish(self.stored.id, documents, reply) for reply in replies]
        publish = publish or [m.Publish(self.stored.id, documents)]
        if pending.change.blocks_commands:
            self._being_published.add(number)
            publish[-1] = replace(publish[-1], number=number)
        return [*publish, *following]

    def published(self, number: int) -> None:
        self._being_published.discard(number)

    def failed(self, number: int, problem: Problem, now: float) -> list[Message]:
        pending = self._pending.get(number)
        if pending is None:
            return []
        if pending.change.retry:
            return self._postpone(pending, problem)
        del self._pending[number]
        if pending.change.files is not None:
            self.stored = pending.files_before
        refusals = [m.Reply(reply.ticket, problem=problem) for reply in pending.replies]
        return [*pending.change.on_failed(problem, now), *refusals]

    def _postpone(self, pending: _PendingChange, problem: Problem) -> list[Message]:
        """Leave a failed change to `act`. The users who wait for it get the problem now."""
        waiting = [*pending.replies, *self._replies_after_annexes]
        self._replies_after_annexes = []
        pending.replies = []
        pending.failure = problem
        hint = f"{problem.hint}; smeg-node then completes this by itself"
        return [m.Reply(reply.ticket, problem=replace(problem, hint=hint)) for reply in waiting]
