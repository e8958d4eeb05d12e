"""Saves this node's changes in one mesh, and publishes its documents once they are on disk.

A document is sent to nobody before the store has confirmed it, so its counter never goes back. A save without an answer
is repeated, which is harmless. The caller of a save says in callbacks what follows from its success or failure.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto

from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError, Problem
from smeg.model.stored import StoredMesh
from smeg.schedule import Schedule

SAVE_AGAIN = 5.0
"""seconds after which a save is repeated if the store has not answered, or has failed to write something that must not
be lost."""
ROLLED_BACK = "profile", "admission", "wireguard", "interface", "planned", "former", "root_seed", "statics"
"""The fields of `StoredMesh` that get their earlier values back if a change cannot be written."""

OnSaved = Callable[[float], list[Message]]
"""Takes the time, and returns the messages to send."""
OnFailed = Callable[[Problem, float], list[Message]]


class Purpose(Enum):
    """The subject of a save. Callers use it to find out whether an earlier change of the same thing is pending."""

    ENTRY = auto()
    """The mesh's files and this node's first record after a start."""
    RECORD = auto()
    ANNEXES = auto()
    CONTACTS = auto()
    PROFILE = auto()
    STATIC_CLIENTS = auto()
    RESTORED = auto()
    """The state that other members still knew after this node was restored from a backup."""
    ADMIN_DOCUMENTS = auto()
    CERTIFICATE = auto()
    KEY_PLAN = auto()
    """A new WireGuard key is planned, or the former one is ended or forgotten."""
    NEW_KEY = auto()
    ROOT_KEY = auto()
    LEAVE = auto()


RETRIED = frozenset({Purpose.RECORD, Purpose.ANNEXES, Purpose.RESTORED})
"""Saves that are repeated until they succeed. All others are rolled back if they fail."""


@dataclass(frozen=True, slots=True)
class _PendingSave:
    purpose: Purpose
    message: m.SaveMesh | m.SaveOwn
    before: StoredMesh
    publish: tuple[bytes, ...]
    reply: m.Reply | None
    on_saved: OnSaved | None
    on_failed: OnFailed | None


class Saving:
    """`stored` has the contents of the files of one mesh, as they will be once everything is saved."""

    def __init__(self, stored: StoredMesh) -> None:
        self.stored = stored
        self.port = stored.listen_port
        """The port on which WireGuard listens now. It differs from the mesh's own port while another program uses
        that."""
        self._ticket = 0
        self._pending: dict[int, _PendingSave] = {}
        self._failures: dict[int, Problem] = {}
        """Why pending saves have failed so far, by ticket."""
        self._retry_at: float | None = None
        self._annexes_reply: m.Reply | None = None

    # Starting a save.

    def save_files(
        self,
        purpose: Purpose,
        changed: StoredMesh,
        now: float,
        *,
        publish: tuple[bytes, ...] = (),
        unpublished: tuple[bytes, ...] = (),
        reply: m.Reply | None = None,
        on_saved: OnSaved | None = None,
        on_failed: OnFailed | None = None,
    ) -> list[Message]:
        """Save the mesh's files with the documents `publish` and `unpublished`. Then publish the former, and send
        `reply`. If the save fails, the reply carries the problem instead."""
        before, self.stored = self.stored, replace(changed, documents=(*publish, *unpublished))
        self._ticket += 1
        forget_root = before.root_seed is not None and changed.root_seed is None
        message = m.SaveMesh(self.stored, self._ticket, forget_root)
        return self._start(_PendingSave(purpose, message, before, publish, reply, on_saved, on_failed), now)

    def save_documents(
        self,
        purpose: Purpose,
        documents: tuple[bytes, ...],
        now: float,
        *,
        reply: m.Reply | None = None,
        on_saved: OnSaved | None = None,
        on_failed: OnFailed | None = None,
    ) -> list[Message]:
        """Save documents that this node has signed. Then publish them, and send `reply`."""
        self._ticket += 1
        message = m.SaveOwn(self.stored.id, documents, self._ticket)
        return self._start(_PendingSave(purpose, message, self.stored, documents, reply, on_saved, on_failed), now)

    def save_as_admin(self, documents: tuple[bytes, ...], now: float, reply: m.Reply | None = None) -> list[Message]:
        """Save and publish documents that this node has signed as an admin. Without any, `reply` is sent at once."""
        if not documents:
            return [reply] if reply is not None else []
        return self.save_documents(Purpose.ADMIN_DOCUMENTS, documents, now, reply=reply)

    def save_annexes(self, documents: tuple[bytes, ...], now: float) -> list[Message]:
        reply, self._annexes_reply = self._annexes_reply, None
        return self.save_documents(Purpose.ANNEXES, documents, now, reply=reply)

    def reply_after_annexes(self, reply: m.Reply, now: float) -> None:
        """Send this reply once the next annexes are on disk."""
        self._annexes_reply = reply
        if self._failures:
            # The annexes have to wait for the saves that failed.
            self._retry_at = now

    def _start(self, save: _PendingSave, now: float) -> list[Message]:
        self._pending[save.message.ticket] = save
        if self._retry_at is None:
            self._retry_at = now + SAVE_AGAIN
        return [save.message]

    # Pending saves.

    def is_pending(self, *purposes: Purpose) -> bool:
        return any(save.purpose in purposes for save in self._pending.values())

    def has_documents_to_publish(self) -> bool:
        return any(save.publish for save in self._pending.values())

    def check_no_reply_waits(self) -> None:
        """Raise `LocalError` if another request waits for the next annexes."""
        if self._annexes_reply is not None:
            raise LocalError("busy", "another change is being saved", "try again in a moment")

    def check_written(self) -> None:
        """Raise `LocalError` if the store could not write something, and has not done so since."""
        for problem in self._failures.values():
            raise LocalError(problem.code, problem.message, problem.hint)

    def retry(self, schedule: Schedule) -> list[Message]:
        if not schedule.is_due(self._retry_at):
            return []
        self._retry_at = schedule.now + SAVE_AGAIN
        return [save.message for save in self._pending.values()]

    # Answers of the store. A save that was repeated may get several.

    def saved(self, ticket: int, now: float) -> list[Message]:
        if ticket not in self._pending:
            return []
        save = self._finish(ticket)
        following = save.on_saved(now) if save.on_saved is not None else []
        if save.publish:
            return [m.Publish(self.stored.id, save.publish, save.reply), *following]
        return [*following, save.reply] if save.reply is not None else following

    def failed(self, ticket: int, problem: Problem, now: float) -> list[Message]:
        if ticket not in self._pending:
            return []
        if self._pending[ticket].purpose in RETRIED:
            return self._postpone(ticket, problem)
        save = self._finish(ticket)
        if isinstance(save.message, m.SaveMesh):
            self._roll_back(save.before, save.message.mesh)
        following = save.on_failed(problem, now) if save.on_failed is not None else []
        return [*following, m.Reply(save.reply.ticket, problem=problem)] if save.reply is not None else following

    def _finish(self, ticket: int) -> _PendingSave:
        save = self._pending.pop(ticket)
        self._failures.pop(ticket, None)
        if not self._pending:
            self._retry_at = None
        return save

    def _postpone(self, ticket: int, problem: Problem) -> list[Message]:
        """Keep a failed save for `retry`. Requests that wait for it are answered with the problem now."""
        save = self._pending[ticket]
        waiting = [reply for reply in (save.reply, self._annexes_reply) if reply is not None]
        self._pending[ticket], self._failures[ticket] = replace(save, reply=None), problem
        self._annexes_reply = None
        hint = f"{problem.hint.removesuffix(', then try again')}; smeg-node then completes this by itself"
        return [m.Reply(reply.ticket, problem=replace(problem, hint=hint)) for reply in waiting]

    def _roll_back(self, before: StoredMesh, after: StoredMesh) -> None:
        """Undo the change from `before` to `after`. Changes that were made since then stay."""
        changed = (name for name in ROLLED_BACK if getattr(before, name) != getattr(after, name))
        self.stored = replace(self.stored, **{name: getattr(before, name) for name in changed})
