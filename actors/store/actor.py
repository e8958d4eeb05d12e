"""Persists the daemon's state: the Store actor owns the state folder, and does all other actors' reads and writes.

- Documents that this node has signed (`SaveOwn`) and the keys of a mesh (`SaveMesh`) are written immediately, because
  the sender waits for `Saved` or `SaveFailed`.
- Gossiped documents (`DocumentsLearned`) are batched until the inbox is empty, and written in one transaction for each
  mesh. A failed write is retried. The mesh's manifest, the list by which lost documents are detected, is written after
  them, so that it lists nothing that was never saved.

Damaged files are read again at intervals, and the Node actor gets `DamageChanged`. Before it ends, the actor rewrites
the keys and mesh descriptions that were damaged while it ran, so that the next daemon can start the meshes.

If a mesh cannot be saved, loaded or deleted, the Node actor gets `DiskFailed`. The actor also reports unbacked keys:
admin keys, and root keys (the trust anchors of meshes), that exist only on this node.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from msgspec import Struct, field

from actors.runtime.address import ActorKind
from actors.runtime.base import Actor
from actors.runtime.interface import Runtime
from actors.store.mailbox import Inbox, Outbox
from smeg import messages as m
from smeg.commands.node import Archive, DamagedFile
from smeg.commands.values import Changed
from smeg.documents.endpoints import Endpoint
from smeg.documents.signing import document_hash
from smeg.errors import LocalError, Problem, suppress_codes
from smeg.model.storage.damage import StateDamage
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.journal import ContactMark, JournalEntry, Past
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

RETRY_INTERVAL = 5.0
"""Seconds from a failed read or write until the next attempt."""
_NO_MESH = ""


class Disk(Protocol):
    """The methods of `smeg.edges.disk.store.Store`, which the simulator fakes in memory. They raise `LocalError`."""

    def load(self) -> m.Loaded: ...

    def load_mesh(self, mesh: str) -> StoredMesh: ...

    @property
    def damage(self) -> StateDamage: ...

    def check_damage(self) -> list[str]:
        """Read the damaged files again. Returns the running meshes that have regained a key."""

    def repair(self) -> None:
        """Rewrite damaged keys and mesh descriptions from memory."""

    def save_mesh(self, mesh: StoredMesh) -> None: ...

    def replace_documents(
        self,
        mesh: str,
        obsolete_hashes: tuple[bytes, ...],
        documents: tuple[bytes, ...],
        journal: JournalEntry | None = None,
    ) -> None: ...

    def read_journal(self, mesh: str, time: int) -> Past: ...

    def save_manifest(self, mesh: str, manifest: Manifest) -> None: ...

    def take_problems(self) -> tuple[Problem, ...]: ...

    def forget_mesh(self, mesh: str, ended: EndedMesh | None = None) -> Path | None:
        """Delete a mesh, and save why the membership has `ended`. Returns where its root or admin keys are kept."""

    def delete_signing_keys(self, mesh: str) -> Path | None: ...

    def save_dormancy(self, mesh: str, dormancy: Dormancy | None, ended: EndedMesh | None = None) -> None: ...

    def set_aside(self) -> Path:
        """Move the keys and meshes out of the way, so that the next daemon starts as a new node."""

    def save_hours_alone(self, hours: int) -> None: ...

    def take_backup(self, spare_folder: Path) -> tuple[Path, list[DamagedFile]]: ...

    def mark_backed_up(self, meshes: Iterable[str]) -> None: ...

    def mark_root_exported(self, mesh: str) -> None: ...

    def save_endpoints(self, mesh: str, endpoints: Iterable[Endpoint]) -> None: ...

    def forget_root(self, mesh: str) -> None:
        """Delete the root key. Fails if it exists nowhere else."""

    def unbacked_meshes(self) -> frozenset[str]:
        """The meshes whose admin or root keys are in no backup."""

    def unbacked_roots(self) -> frozenset[str]:
        """The meshes whose root key is on this node, and was not exported."""

    def close(self) -> None: ...


class _PendingWrite(Struct):
    obsolete_hashes: set[bytes] = field(default_factory=set)
    added: dict[bytes, bytes] = field(default_factory=dict)
    """The documents to add after the obsolete ones are deleted, by hash."""
    journaled: list[bytes] = field(default_factory=list)
    marks: list[ContactMark] = field(default_factory=list)
    manifest: Manifest | None = None

    def merge(self, learned: m.DocumentsLearned) -> None:
        self.obsolete_hashes.update(learned.obsolete)
        for digest in learned.obsolete:
            self.added.pop(digest, None)
        self.added.update((document_hash(raw), raw) for raw in learned.documents)
        self.journaled += learned.journaled
        if learned.mark is not None:
            self.marks.append(learned.mark)


class StoreActor(Actor[Inbox, Outbox]):
    kind = ActorKind.STORE

    def __init__(self, runtime: Runtime, open_disk: Callable[[], Disk]) -> None:
        super().__init__(runtime)
        self._open_disk = open_disk
        self._disk: Disk | None = None
        self._pending_by_mesh: dict[str, _PendingWrite] = {}
        self._write_at: float | None = None
        self._reported_damage = StateDamage()
        self._check_at: float | None = None
        self._rejoining: dict[str, Dormancy] = {}
        """The dormant meshes that this node is joining again."""

    @property
    def disk(self) -> Disk:
        assert self._disk is not None, "begin opened it"
        return self._disk

    def begin(self, now: float) -> Iterable[Outbox]:
        self._disk = self._open_disk()
        loaded = self._disk.load()
        self._reported_damage = loaded.damage
        return [loaded, *self._keys_without_backup()]

    def handle(self, message: Inbox, now: float) -> Iterable[Outbox]:
        match message:
            case m.SaveMesh(mesh, request_id, forget_root):
                replies = self._save(mesh.id, request_id, lambda: self._save_mesh(mesh, forget_root))
                return [*self._damage_if_changed(), *replies, *self._keys_without_backup()]
            case m.SaveOwn(mesh_id, documents, request_id):
                return self._save(mesh_id, request_id, lambda: self.disk.replace_documents(mesh_id, (), documents))
            case m.DocumentsLearned():
                self._pending_by_mesh.setdefault(message.mesh, _PendingWrite()).merge(message)
                self._write_soon(now)
            case m.SaveManifest():
                return self._save_manifest(message, now)
            case m.EndpointsWorked(mesh_id, endpoints):
                # An error is not reported: without these endpoints, the next daemon only needs longer to connect.
                with suppress(LocalError):
                    self.disk.save_endpoints(mesh_id, endpoints)
            case m.LoadMesh(mesh_id):
                return self._load(mesh_id, now)
            case m.ReadJournal():
                return self._read_journal(message, now)
            case m.SaveDormancy(mesh_id, dormancy):
                return self._save_dormancy(mesh_id, dormancy)
            case m.WakeMesh(mesh_id):
                return [*self._wake(mesh_id, now), *self._keys_without_backup()]
            case m.RejoinBegun(mesh_id, dormancy):
                self._rejoining[mesh_id] = dormancy
            case m.ForgetMesh(mesh_id) if mesh_id in self._rejoining:
                del self._rejoining[mesh_id]
                return [m.MeshForgotten(mesh_id)]
            case m.ForgetMesh(mesh_id, ended, Dormancy() as kept):
                failures = self._save_dormancy(mesh_id, kept, ended)
                return [*failures, m.MeshForgotten(mesh_id), *self._keys_without_backup()]
            case m.ForgetMesh():
                return [*self._delete_mesh(message), *self._keys_without_backup()]
            case m.SetStateAside():
                return self._set_aside(now)
            case m.SaveHoursAlone(hours):
                return self._save_hours_alone(hours)
            case m.TakeBackup(request_id, spare_folder):
                return self._back_up(request_id, spare_folder, now)
            case m.NoteBackup(request_id, meshes):
                return self._mark_keys_as_copied(request_id, lambda: self.disk.mark_backed_up(meshes))
            case m.NoteExport(request_id, mesh_id):
                return self._mark_keys_as_copied(request_id, lambda: self.disk.mark_root_exported(mesh_id))
        return []

    def act(self, schedule: Schedule) -> Iterable[Outbox]:
        failures = self._write_pending(schedule.now) if schedule.is_due(self._write_at) else []
        checked = self._check_damage(schedule)
        losses = (m.DiskFailed(_NO_MESH, damage) for damage in self.disk.take_problems())
        return [*failures, *checked, *losses, *self._damage_if_changed()]

    def close(self) -> None:
        if self._disk is not None:
            self._write_pending(self.runtime.now())
            try:
                self._disk.repair()
            except LocalError as error:
                self.runtime.log("error", "a damaged file was not rewritten", problem=str(error.problem))
            finally:
                self._disk.close()

    def _check_damage(self, schedule: Schedule) -> list[Outbox]:
        out: list[Outbox] = []
        if schedule.is_due(self._check_at):
            self._check_at = None
            try:
                out += [m.MeshRekeyed(mesh) for mesh in self.disk.check_damage()]
            except LocalError as error:
                out.append(m.DiskFailed(_NO_MESH, error.problem))
        if self._check_at is None and self.disk.damage.problems:
            self._check_at = schedule.now + RETRY_INTERVAL
            schedule.wake_at(self._check_at)
        return out

    def _damage_if_changed(self) -> list[Outbox]:
        before = self._reported_damage
        self._reported_damage = self.disk.damage
        return [m.DamageChanged(self._reported_damage)] if self._reported_damage != before else []

    def _save(self, mesh: str, request_id: int, write: Callable[[], None]) -> Iterable[Outbox]:
        try:
            write()
        except LocalError as error:
            return [m.SaveFailed(mesh, request_id, error.problem), m.DiskFailed(mesh, error.problem)]
        return [m.Saved(mesh, request_id)]

    def _save_mesh(self, mesh: StoredMesh, forget_root: bool) -> None:
        if mesh.id in self._rejoining:
            self._delete_dormant_mesh(mesh.id)
        if forget_root:
            self.disk.forget_root(mesh.id)
        self.disk.save_mesh(mesh)

    def _delete_dormant_mesh(self, mesh: str) -> None:
        # If the disk takes no writes, the join has to fail before anything is deleted.
        with suppress_codes("mesh-unknown"):
            self.disk.save_dormancy(mesh, self._rejoining[mesh])
        del self._rejoining[mesh]
        self._pending_by_mesh.pop(mesh, None)
        keys_folder = self.disk.forget_mesh(mesh)
        self.emit([m.DormantMeshReplaced(mesh, str(keys_folder or ""))])

    def _save_dormancy(self, mesh: str, dormancy: Dormancy | None, ended: EndedMesh | None = None) -> list[Outbox]:
        try:
            self.disk.save_dormancy(mesh, dormancy, ended)
        except LocalError as error:
            return [m.DiskFailed(mesh, error.problem)]
        return []

    def _wake(self, mesh: str, now: float) -> Iterable[Outbox]:
        """Without the removal of the admin on disk, the mesh would start only to find itself evicted again."""
        failures = [failure for failure in self._write_pending(now) if failure.mesh == mesh]
        return failures or self._save_dormancy(mesh, None) or self._load(mesh, now)

    def _save_manifest(self, message: m.SaveManifest, now: float) -> Iterable[Outbox]:
        """If a command's reply comes with the manifest, write at once, and send the reply only if that has worked."""
        pending = self._pending_by_mesh.setdefault(message.mesh, _PendingWrite())
        pending.manifest = message.manifest
        if message.reply is None:
            self._write_soon(now)
            return []

        failures = self._write_pending(now)
        problem = next((failure.problem for failure in failures if failure.mesh == message.mesh), None)
        if problem is None:
            return [*failures, message.reply]
        hint = f"{problem.hint}; smeg-node then completes this by itself"
        return [*failures, m.Reply(message.reply.request_id, problem=replace(problem, hint=hint))]

    def _write_soon(self, now: float) -> None:
        """Schedule a write, unless the retry of a failed one is scheduled already."""
        if self._write_at is None:
            self._write_at = now

    def _write_pending(self, now: float) -> list[m.DiskFailed]:
        """A caller may ignore the failures: the retry reports them, and gossip brings missing documents again."""
        failures = []
        for mesh, pending in list(self._pending_by_mesh.items()):
            obsolete = tuple(sorted(pending.obsolete_hashes))
            journal = JournalEntry(self.runtime.wall(), tuple(pending.journaled), tuple(pending.marks))
            try:
                self.disk.replace_documents(mesh, obsolete, tuple(pending.added.values()), journal)
                if pending.manifest is not None:
                    self.disk.save_manifest(mesh, pending.manifest)
            except LocalError as error:
                # Documents may still arrive for a mesh that was just deleted. They are dropped.
                if error.problem.code != "mesh-unknown":
                    failures.append(m.DiskFailed(mesh, error.problem))
                    continue
            del self._pending_by_mesh[mesh]
        self._write_at = now + RETRY_INTERVAL if failures else None
        return failures

    def _load(self, mesh: str, now: float) -> Iterable[Outbox]:
        self._write_pending(now)
        try:
            return [m.MeshLoaded(self.disk.load_mesh(mesh))]
        except LocalError as error:
            return [m.DiskFailed(mesh, error.problem)]

    def _read_journal(self, read: m.ReadJournal, now: float) -> Iterable[Outbox]:
        failures = self._write_pending(now)
        # Without the pending documents, an undo would be planned for an outdated state.
        past: Past | Problem | None = next((each.problem for each in failures if each.mesh == read.mesh), None)
        try:
            past = past or self.disk.read_journal(read.mesh, read.time)
        except LocalError as error:
            past = error.problem
        return [*failures, m.JournalRead(read.mesh, past, read.request)]

    def _delete_mesh(self, request: m.ForgetMesh) -> Iterable[Outbox]:
        mesh = request.mesh
        self._pending_by_mesh.pop(mesh, None)
        keys_folder = None
        try:
            keys_folder = self.disk.forget_mesh(mesh, request.ended)
            if request.deletes_signing_keys:
                keys_folder = self.disk.delete_signing_keys(mesh)
        except LocalError as error:
            return [m.DiskFailed(mesh, error.problem), m.MeshForgotten(mesh, str(keys_folder or ""))]
        return [m.MeshForgotten(mesh, str(keys_folder or ""))]

    def _set_aside(self, now: float) -> Iterable[Outbox]:
        self._write_pending(now)
        try:
            return [m.StateSetAside(str(self.disk.set_aside()))]
        except LocalError as error:
            return [m.DiskFailed(_NO_MESH, error.problem)]

    def _save_hours_alone(self, hours: int) -> Iterable[Outbox]:
        try:
            self.disk.save_hours_alone(hours)
        except LocalError as error:
            return [m.DiskFailed(_NO_MESH, error.problem)]
        return []

    def _back_up(self, request_id: int, spare_folder: Path, now: float) -> Iterable[Outbox]:
        self._write_pending(now)
        try:
            unbacked_meshes = sorted(self.disk.unbacked_meshes())
            archive, damaged = self.disk.take_backup(spare_folder)
        except LocalError as error:
            return [m.Reply(request_id, problem=error.problem)]
        return [
            m.Reply(request_id, Archive(archive=str(archive), meshes=unbacked_meshes, damaged=damaged, changed=True))
        ]

    def _mark_keys_as_copied(self, request_id: int, write_mark: Callable[[], None]) -> Iterable[Outbox]:
        try:
            before = self.disk.unbacked_meshes(), self.disk.unbacked_roots()
            write_mark()
            changed = before != (self.disk.unbacked_meshes(), self.disk.unbacked_roots())
        except LocalError as error:
            return [m.Reply(request_id, problem=error.problem)]
        return [m.Reply(request_id, Changed(changed=changed)), *self._keys_without_backup()]

    def _keys_without_backup(self) -> Iterable[Outbox]:
        try:
            return [m.KeysWithoutBackup(self.disk.unbacked_meshes(), self.disk.unbacked_roots())]
        except LocalError:
            return []  # This only feeds a reminder in `status`, which keeps its last value.
