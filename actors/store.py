"""The actor that owns the disk. It writes what other actors want to keep, and tells them when it is on disk.

Documents of other nodes are collected until the inbox is empty, and then written in one transaction. If that fails,
they are kept and written later. The node's own documents are written at once, because another actor waits for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from actors.address import ActorKind
from actors.base import Actor
from actors.runtime import Runtime
from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint
from smeg.errors import LocalError
from smeg.model.stored import Ended, StoredMesh

TRY_AGAIN = 5.0
"""seconds from a failed write until the next attempt."""


class Disk(Protocol):
    """The methods of `smeg.edges.disk.store.Store`, which the simulator replaces by memory. They raise `LocalError`."""

    def load(self) -> m.Loaded: ...

    def load_mesh(self, mesh: str) -> StoredMesh: ...

    def save_mesh(self, mesh: StoredMesh) -> None: ...

    def save_documents(self, mesh: str, documents: tuple[bytes, ...]) -> None: ...

    def replace_documents(
        self, mesh: str, obsolete_hashes: tuple[bytes, ...], documents: tuple[bytes, ...]
    ) -> None: ...

    def forget_mesh(self, mesh: str, ended: Ended | None = None) -> Path | None: ...

    def take_backup(self) -> Path: ...

    def note_backup(self, meshes: Iterable[str]) -> None: ...

    def note_export(self, mesh: str) -> None: ...

    def save_worked(self, mesh: str, endpoints: Iterable[Endpoint]) -> None: ...

    def forget_root(self, mesh: str) -> None: ...

    def only_here(self) -> frozenset[str]: ...
    def roots_only_here(self) -> frozenset[str]: ...

    def close(self) -> None: ...


class StoreActor(Actor):
    role = ActorKind.STORE

    def __init__(self, runtime: Runtime, open_disk: Callable[[], Disk]) -> None:
        super().__init__(runtime)
        self._open_disk = open_disk
        self._disk: Disk | None = None
        self._learned: dict[str, tuple[list[bytes], list[bytes]]] = {}
        self._retry_at: float | None = None
        self._only_here = m.KeysOnlyHere(0, frozenset())

    @property
    def disk(self) -> Disk:
        assert self._disk is not None, "begin opened it"
        return self._disk

    def begin(self, now: float) -> Iterable[Message]:
        self._disk = self._open_disk()
        loaded = self._disk.load()
        return [loaded, *self._report_keys_only_here()]

    def handle(self, message: Message, now: float) -> Iterable[Message]:
        match message:
            case m.SaveMesh(mesh, ticket, forget_root):
                return [
                    *self._save(mesh.id, ticket, lambda: self._save_mesh(mesh, forget_root)),
                    *self._report_keys_only_here(),
                ]
            case m.SaveOwn(mesh_id, documents, ticket):
                return self._save(mesh_id, ticket, lambda: self.disk.save_documents(mesh_id, documents))
            case m.Learned():
                learned, replaced = self._learned.setdefault(message.mesh, ([], []))
                learned += message.documents
                replaced += message.obsolete
            case m.EndpointsWorked(mesh_id, endpoints):
                # Without these endpoints, the next daemon only needs more time.
                with suppress(LocalError):
                    self.disk.save_worked(mesh_id, endpoints)
            case m.LoadMesh(mesh_id):
                return self._load(mesh_id)
            case m.ForgetMesh(mesh_id, ended):
                return [*self._forget(mesh_id, ended), *self._report_keys_only_here()]
            case m.TakeBackup(ticket):
                return self._back_up(ticket)
            case m.NoteBackup(ticket, meshes):
                return self._note(ticket, lambda: self.disk.note_backup(meshes))
            case m.NoteExport(ticket, mesh_id):
                return self._note(ticket, lambda: self.disk.note_export(mesh_id))
        return []

    def settle(self, now: float) -> Iterable[Message]:
        if not self._learned or (self._retry_at is not None and now < self._retry_at):
            return []
        self._retry_at = None
        return self._write_learned(now)

    def next_deadline(self) -> float | None:
        return self._retry_at

    def close(self) -> None:
        if self._disk is not None:
            list(self._write_learned(self.runtime.now()))
            self._disk.close()

    def _save(self, mesh: str, ticket: int, write: Callable[[], None]) -> Iterable[Message]:
        try:
            write()
        except LocalError as error:
            return [m.SaveFailed(mesh, ticket, error.problem), m.StoreFailed(mesh, error.problem)]
        return [m.Saved(mesh, ticket)]

    def _save_mesh(self, mesh: StoredMesh, forget_root: bool) -> None:
        if forget_root:
            self.disk.forget_root(mesh.id)
        self.disk.save_mesh(mesh)

    def _write_learned(self, now: float) -> Iterable[Message]:
        for mesh, (documents, obsolete) in list(self._learned.items()):
            try:
                self.disk.replace_documents(mesh, tuple(obsolete), tuple(documents))
            except LocalError as error:
                if error.problem.code == "mesh-unknown":
                    del self._learned[mesh]
                    continue
                self._retry_at = now + TRY_AGAIN
                return [m.StoreFailed(mesh, error.problem)]
            del self._learned[mesh]
        return []

    def _load(self, mesh: str) -> Iterable[Message]:
        try:
            list(self._write_learned(self.runtime.now()))
            return [m.MeshLoaded(self.disk.load_mesh(mesh))]
        except LocalError as error:
            return [m.StoreFailed(mesh, error.problem)]

    def _forget(self, mesh: str, ended: Ended | None) -> Iterable[Message]:
        self._learned.pop(mesh, None)
        try:
            kept = self.disk.forget_mesh(mesh, ended)
        except LocalError as error:
            return [m.StoreFailed(mesh, error.problem), m.MeshForgotten(mesh)]
        return [m.MeshForgotten(mesh, str(kept or ""))]

    def _back_up(self, ticket: int) -> Iterable[Message]:
        try:
            # The backup should also have the documents that were learned last.
            list(self._write_learned(self.runtime.now()))
            only_here = sorted(self.disk.only_here())
            return [m.Reply(ticket, {"archive": str(self.disk.take_backup()), "meshes": only_here})]
        except LocalError as error:
            return [m.Reply(ticket, problem=error.problem)]

    def _note(self, ticket: int, note: Callable[[], None]) -> Iterable[Message]:
        try:
            note()
        except LocalError as error:
            return [m.Reply(ticket, problem=error.problem)]
        return [m.Reply(ticket, {}), *self._report_keys_only_here()]

    def _report_keys_only_here(self) -> Iterable[Message]:
        """Report which keys exist only on this node, if that has changed."""
        try:
            found = self.disk.only_here(), self.disk.roots_only_here()
        except LocalError:
            return []
        if found == (self._only_here.meshes, self._only_here.roots):
            return []
        self._only_here = m.KeysOnlyHere(self._only_here.version + 1, *found)
        return [self._only_here]
