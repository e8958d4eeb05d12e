"""Loads and saves the state folder: this node's keys, its meshes, and every signed document that it knows.

Keys and mesh descriptions are files, each replaced atomically. Documents are opaque bytes in SQLite, so a lost database
costs neither a key nor a membership. Each mesh's manifest lists what the database should contain, and records whether
it was damaged. `state_files.py` lists all files.

A damaged file stays in place and is listed in `damage`, until `check_damage` finds it sound or gone. A mesh that needs
the file is not loaded meanwhile. Keys and descriptions that were read once are rewritten from memory if they get
damaged later.

This module never parses a document, never deletes a key that might be the only authority over a mesh, and every write
is durable when its method returns.
"""

import os
import re
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from smeg.commands.node import DamagedFile
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy
from smeg.documents.signing import MAX_REMOVE
from smeg.edges.disk.backup import finish_restore, write_archive
from smeg.edges.disk.copied_state import set_aside
from smeg.edges.disk.damage_log import DamageLog
from smeg.edges.disk.document_table import DATABASE, DocumentTable
from smeg.edges.disk.ended_meshes import add_ended_mesh, clear_ended_meshes, load_ended_meshes, remove_ended_mesh
from smeg.edges.disk.files import clear_temporaries, ensure_private_folder, store_errors
from smeg.edges.disk.last_host import is_last_host, record_host
from smeg.edges.disk.loader import unreadable
from smeg.edges.disk.lock import StateLock
from smeg.edges.disk.machine_file import compare_machine, save_hours_alone, save_machine, this_machine
from smeg.edges.disk.mesh_description import secret_keys
from smeg.edges.disk.mesh_folder import BACKED_UP, EXPORTED, MANIFEST, MeshFolder, is_folder_of_left_mesh
from smeg.edges.disk.node_keys import NodeKeys
from smeg.edges.disk.state_files import DESCRIPTION, MESHES, WIREGUARD_KEY
from smeg.edges.disk.symlinks import refuse_links
from smeg.errors import LocalError, Problem, suppress_codes
from smeg.messages import Loaded
from smeg.model.storage.damage import Damage, Fault, StateDamage
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.journal import JournalEntry, Past
from smeg.model.storage.machine import MachineChange
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.problems.daemon import DATABASE_DAMAGED, STORE_FAILED
from smeg.problems.members import REPLACED_BY_RESTORE
from smeg.util.replacing import replace

_MESH_ID = re.compile(r"[a-z2-7]{1,63}")
_DAMAGED_FOLDER = re.compile(r"([a-z2-7]{1,63})\.damaged-\d+")
_NODE_KEYS, _DATABASE, _ENDED = "node keys", "the database", "ended meshes"
"""The subjects of the `DamageLog`, besides the ids of meshes."""


class Store:
    """Holds the state folder's lock from construction to `close`. Only one thread may use it at a time.

    Every method may raise `LocalError` `store-failed` (disk full, I/O error, no access). Then the data is not saved,
    and the call may be repeated. Construction also raises `already-running` and `folder-exposed`."""

    def __init__(self, folder: Path, entropy: Entropy, clock: Callable[[], float] = time.monotonic) -> None:
        ensure_private_folder(folder)
        refuse_links(folder)
        self._folder = folder
        self._meshes = folder / MESHES
        self._lock = StateLock(folder)
        try:
            finish_restore(folder)
        except BaseException:
            self._lock.close()
            raise
        self._keys = NodeKeys(folder, entropy)
        self._has_temporary_keys = False
        self._documents = DocumentTable(folder / DATABASE)
        self._problems: list[Problem] = []
        self._log = DamageLog(clock)
        self._known: dict[str, StoredMesh] = {}
        """The meshes as they were last loaded or saved, without their documents."""
        self._unloaded: set[str] = set()
        """The meshes on disk that are not loaded, or whose last load has failed."""
        self._readable: set[str] = set()
        """The unloaded meshes that `check_damage` could read."""
        self._closed = False

    def load(self) -> Loaded:
        """Load everything that is not damaged. If this node has no keys yet, they are generated. Keys that no mesh
        needs are regenerated at each boot, so that machines from one image are different nodes.

        Raises `LocalError`: `database-newer`, `store-failed`, and `key-file-exposed` for any key."""
        self._check_open()
        with store_errors(f"read the state in {self._folder}"):
            clear_temporaries(self._folder)
            ensure_private_folder(self._meshes)
            ended = self._load_ended()
            self._unloaded = set(self._existing_meshes())
            if not self._unloaded and any(each.problem.code == REPLACED_BY_RESTORE.code for each in ended):
                # A machine restored from this node's backup has the keys now, and no remaining mesh needs them.
                self._keys.delete()
            self._load_node_keys()
            self._has_temporary_keys = bool(self._log.of(_NODE_KEYS))
            can_load = not self._has_temporary_keys and self._open_database()
            meshes = self._read_unloaded_meshes() if can_load else []
            set_aside_ids = self._set_aside_ids()

        for problem in self._log.problems():
            if problem.code == "key-file-exposed":
                raise LocalError(problem.code, problem.message, problem.hint)

        with suppress(LocalError):
            # On a full disk, a node without meshes gets new keys at each start. That does no harm.
            record_host(self._folder)
        if can_load:
            documents = self._documents.read()
            with suppress(LocalError):
                # Delete the documents of unfinished joins and removed meshes. After a failure, the next start retries.
                self._documents.keep_only(self._unloaded | set_aside_ids)
            meshes = [self._attach_documents_and_record_loss(mesh, documents.get(mesh.id, ())) for mesh in meshes]

        identity_key, transport_key = self._keys.secrets()
        change = self._compare_machine()
        return Loaded(identity_key, transport_key, tuple(meshes), self.take_problems(), ended, self.damage, change)

    def _compare_machine(self) -> MachineChange | None:
        """A state without meshes belongs to the machine that it is on."""
        # A full disk must not keep the daemon from starting. The next start saves the machine.
        with suppress(LocalError):
            if self._known or self._unloaded:
                return compare_machine(self._folder, this_machine())
            save_machine(self._folder, this_machine())
        return None

    def save_hours_alone(self, hours: int) -> None:
        self._check_open()
        save_hours_alone(self._folder, this_machine(), hours)

    def _read_unloaded_meshes(self) -> list[StoredMesh]:
        """Those that can run, without their documents."""
        meshes = (self._read_mesh(mesh) for mesh in sorted(self._unloaded))
        return [mesh for mesh in meshes if mesh is not None]

    def _set_aside_ids(self) -> set[str]:
        """The ids of the meshes whose folders were renamed to `ID.damaged-NUMBER`."""
        matches = map(_DAMAGED_FOLDER.fullmatch, os.listdir(self._meshes))
        return {match[1] for match in matches if match}

    def load_mesh(self, mesh: str) -> StoredMesh:
        """Load one mesh again. If the database is damaged, the mesh has no documents.

        Raises `LocalError`: `mesh-unknown`, or the problem of a damaged file."""
        self._check_open()
        if mesh not in self._known:
            self._require_mesh(mesh)
        with suppress(LocalError):  # If the file stays damaged, that is reported below.
            self._repair_mesh(mesh)

        stored = self._read_mesh(mesh)
        if stored is None:
            self._unloaded.add(mesh)
            self._readable.discard(mesh)
            raise self._log.of(mesh)[0].error()

        documents = self._documents.read(mesh).get(mesh, ())
        return self._attach_documents_and_record_loss(stored, documents)

    @property
    def damage(self) -> StateDamage:
        log = self._log
        waiting = self._unloaded - self._readable
        stopped = {mesh for mesh in waiting if log.lost(_NODE_KEYS) or log.lost(_DATABASE) or self._is_lost(mesh)}
        key_problem = next((each.problem for each in log.of(_NODE_KEYS)), None)
        return StateDamage(
            problems=log.problems(),
            retrying=frozenset(waiting - stopped),
            stopped=frozenset(stopped),
            readable=frozenset(self._readable),
            node_key_problem=key_problem,
            has_regained_node_keys=self._has_temporary_keys and key_problem is None,
        )

    def check_damage(self) -> list[str]:
        """Read the damaged files again. Returns the loaded meshes that have regained a key, and so need a reload."""
        self._check_open()
        self._load_ended()
        with store_errors(f"read the state in {self._folder}"):
            for mesh in self._unloaded - self._known.keys():
                if not os.path.lexists(self._meshes / mesh):  # The user has given it up.
                    self._drop(mesh)
            if self._has_temporary_keys:
                ensure_private_folder(self._meshes)
                self._load_node_keys()
                return []

        if not self._open_database():
            return []
        self._readable = {mesh for mesh in self._unloaded if self._read_mesh(mesh) is not None}
        damaged = [mesh for mesh in self._known.keys() - self._unloaded if self._log.of(mesh)]
        return sorted(filter(self._has_regained_key, damaged))

    def repair(self) -> None:
        """Rewrite the damaged keys and mesh descriptions from memory. One failure does not stop the other repairs."""
        failures = []
        repairs: list[Callable[[], None]] = [partial(self._repair_mesh, mesh) for mesh in self._known]
        for work in (self._keys.repair, *repairs):
            try:
                work()
            except LocalError as error:
                failures.append(error)
        if failures:
            raise failures[0]

    def _attach_documents_and_record_loss(self, mesh: StoredMesh, documents: tuple[bytes, ...]) -> StoredMesh:
        """A loss is saved in the manifest at once, because the next start finds a sound database. Each mesh is saved
        with at least one document, this node's own, so a mesh without documents has lost them."""
        self._mark_loaded(mesh)
        manifest = mesh.manifest
        if self._documents.has_found_damage or not documents:
            manifest = replace(manifest, was_damaged=True, was_lost=False)
            # The Membership actor saves the manifest again, and reports and retries a failure of that write.
            with suppress(LocalError):
                self.save_manifest(mesh.id, manifest)
        elif manifest.was_lost:
            # Nothing shows that the database lacks anything, so its access rules are enforced.
            manifest = replace(manifest, entries=manifest.entries or ())
        return replace(mesh, documents=documents, manifest=manifest)

    def save_manifest(self, mesh: str, manifest: Manifest) -> None:
        """Raises `LocalError`: `mesh-unknown`."""
        self._require_mesh(mesh).write_manifest(manifest)

    def take_problems(self) -> tuple[Problem, ...]:
        """The damage that was dealt with since the last call or `load`, such as a database that was replaced."""
        problems, self._problems = self._problems, []
        return (*problems, *self._documents.take_problems())

    def save_mesh(self, mesh: StoredMesh) -> None:
        """Save a new or changed mesh, atomically. Its documents are added to those that are already saved.

        A full disk changes nothing. Only a crash or an I/O error can leave the documents saved without the rest. If a
        root or admin seed is None, an existing key file stays. Raises `LocalError`: `mesh-invalid`."""
        self._check_open()
        folder = self._folder_of(mesh.id)
        description = folder.describe(mesh)
        _check_sizes(mesh.documents)

        with store_errors(f"save mesh {mesh.id} in {folder.path}"):
            ensure_private_folder(self._meshes)
            had_folder = os.path.lexists(folder.path)  # Even a damaged mesh keeps its documents.
            is_new = not folder.recover()
            try:
                folder.stage(mesh)
                with folder.committing(description), folder.staged_device_states(mesh.device_states):
                    if had_folder:
                        self._documents.replace(mesh.id, obsolete=(), documents=mesh.documents)
                    else:
                        self._documents.replace_all(mesh.id, mesh.documents)
            except BaseException:
                if is_new:
                    with suppress(OSError):
                        folder.remove()
                raise
        if is_new:
            # The user has joined or created a mesh, so the notices about ended ones are no longer needed.
            with suppress(LocalError):
                clear_ended_meshes(self._folder)
            self._load_ended()
        self._mark_loaded(mesh)
        if self._log.of(mesh.id):
            self._read_mesh(mesh.id)  # The save may have replaced a damaged file.

    def replace_documents(
        self,
        mesh: str,
        obsolete_hashes: tuple[bytes, ...],
        documents: tuple[bytes, ...],
        journal: JournalEntry | None = None,
    ) -> None:
        """Like `DocumentTable.replace`. Ignores unknown hashes. Also raises `mesh-unknown` and `mesh-invalid`."""
        self._require_mesh(mesh)
        _check_sizes(documents)
        self._documents.replace(mesh, obsolete_hashes, documents, journal)

    def read_journal(self, mesh: str, time: int) -> Past:
        self._require_mesh(mesh)
        return self._documents.read_journal(mesh, time)

    def forget_mesh(self, mesh: str, ended: EndedMesh | None = None) -> Path | None:
        """Remove a mesh with its keys and documents, if there is one. After a failure, call it again.

        `ended` is the reason, if the user of this node has not asked for it. It is saved for `status`. A folder with a
        root or admin key is renamed instead, and loses only its WireGuard keys. Then its new path is returned.
        """
        self._check_open()
        folder = self._folder_of(mesh)
        if mesh in self._unloaded and mesh not in self._known:
            return None  # An attempt to join again has failed. The damaged folder may still be repaired.
        self._drop(mesh)
        if ended is not None:
            # Even if the disk is full, the keys must be removed.
            with suppress(LocalError):
                add_ended_mesh(self._folder, ended)
        with store_errors(f"remove {folder.path}"):
            kept = folder.retire()
        self._documents.replace_all(mesh, ())
        return kept

    def delete_signing_keys(self, mesh: str) -> Path | None:
        """Delete the root and admin keys that `forget_mesh` has kept, now or earlier, unless the root key is nowhere
        else. Returns its folder in that case. Raises `LocalError`."""
        self._check_open()
        folder = self._folder_of(mesh)
        with store_errors(f"delete the root and admin keys of {folder.path}"):
            return folder.delete_signing_keys()

    def save_dormancy(self, mesh: str, dormancy: Dormancy | None, ended: EndedMesh | None = None) -> None:
        """Mark a mesh as dormant, or with None as running. `ended` is as for `forget_mesh`. Raises `LocalError`:
        `mesh-unknown`, or the problem of a damaged file."""
        folder = self._require_mesh(mesh)
        if ended is not None:
            with suppress(LocalError):  # The notice follows from the dormancy, too.
                add_ended_mesh(self._folder, ended)
        known = self._known.get(mesh) or self.load_mesh(mesh)
        changed = replace(known, dormancy=dormancy)
        with store_errors(f"save mesh {mesh} in {folder.path}"):
            if dormancy is None:
                remove_ended_mesh(self._folder, mesh)
            folder.commit(folder.describe(changed))
        self._mark_loaded(changed)

    def set_aside(self) -> Path:
        """Move the keys and meshes to a new folder, and return its path. Then only `close` may be called."""
        self._check_open()
        self._documents.close()
        aside = set_aside(self._folder)
        self._known.clear()
        self._closed = True
        return aside

    def take_backup(self, spare_folder: Path) -> tuple[Path, list[DamagedFile]]:
        """Save everything in one archive, a private file in the state folder, or else in `spare_folder`. Returns its
        path and its damaged files. See `backup.write_archive`."""
        self._check_open()
        with suppress(LocalError):  # A file that stays damaged is among those that are returned.
            self.repair()
        # A backup is most needed when the disk is full or has become read-only.
        with suppress_codes(STORE_FAILED.code):
            return write_archive(self._folder, self._documents, self._folder, self._known)
        return write_archive(self._folder, self._documents, spare_folder, self._known)

    def mark_backed_up(self, meshes: Iterable[str]) -> None:
        for mesh in meshes:
            self._require_mesh(mesh).write_marker(BACKED_UP)

    def mark_root_exported(self, mesh: str) -> None:
        self._require_mesh(mesh).write_marker(EXPORTED)

    def save_endpoints(self, mesh: str, endpoints: Iterable[Endpoint]) -> None:
        """Save the WireGuard endpoints that have worked. Raises `LocalError`: `mesh-unknown`."""
        self._require_mesh(mesh).write_endpoints(endpoints)

    def forget_root(self, mesh: str) -> None:
        """Delete the root key of a mesh. Raises `LocalError` (`root-not-exported`) if it is nowhere else."""
        folder = self._require_mesh(mesh)
        with store_errors(f"delete the root key in {folder.path}"):
            folder.forget_root()

    def unbacked_meshes(self) -> frozenset[str]:
        """The meshes with a root or admin key that has been saved nowhere else."""
        return self._meshes_where(MeshFolder.has_keys_without_copy)

    def unbacked_roots(self) -> frozenset[str]:
        """The meshes with a root key that was not exported."""
        return self._meshes_where(MeshFolder.has_unexported_root)

    def _meshes_where(self, predicate: Callable[[MeshFolder], bool]) -> frozenset[str]:
        with store_errors(f"read {self._meshes}"):
            names = [name for name in os.listdir(self._meshes) if _MESH_ID.fullmatch(name)]
            return frozenset(name for name in names if predicate(MeshFolder(self._meshes / name)))

    def close(self) -> None:
        """Close the database, and then release the folder. May be called again."""
        self._closed = True
        self._documents.close()
        self._lock.close()

    def _check_open(self) -> None:
        if self._closed:
            raise STORE_FAILED.error(f"the store in {self._folder} is closed", "closed")

    def _folder_of(self, mesh: str) -> MeshFolder:
        if not _MESH_ID.fullmatch(mesh):
            raise LocalError("mesh-invalid", f"{mesh[:80]!r} is not a mesh id", "a mesh id is lower-case base32")
        return MeshFolder(self._meshes / mesh)

    def _require_mesh(self, mesh: str) -> MeshFolder:
        """The folder of a mesh that exists. The check keeps late writes from saving data for a removed mesh."""
        self._check_open()
        folder = self._folder_of(mesh)
        if not folder.is_mesh():
            raise LocalError("mesh-unknown", f"no mesh {mesh} is kept in {self._folder}", "see `smeg-cli status`")
        return folder

    def _load_ended(self) -> tuple[EndedMesh, ...]:
        ended, damage = load_ended_meshes(self._folder)
        self._log.record(_ENDED, [damage])
        return ended

    def _existing_meshes(self) -> Iterator[str]:
        """The ids of the meshes on disk. This clears away the remains of unfinished joins and removals."""
        for name in filter(_MESH_ID.fullmatch, os.listdir(self._meshes)):
            folder = MeshFolder(self._meshes / name)
            if folder.path.is_symlink() or not folder.path.is_dir():
                continue
            with suppress(OSError):  # `_read_mesh` reports the error.
                clear_temporaries(folder.path)
                if not folder.is_mesh():
                    if problem := folder.set_aside_or_remove("it has no mesh.json"):
                        self._problems.append(problem)
                    continue
            yield name

    def _load_node_keys(self) -> None:
        are_needed = not all(map(is_folder_of_left_mesh, os.listdir(self._meshes)))
        may_be_cloned = not are_needed and not is_last_host(self._folder)
        damage = self._keys.load(bool(self._unloaded), are_needed, may_be_cloned)
        self._log.record(_NODE_KEYS, damage)

    def _open_database(self) -> bool:
        """False while it has a recent read error. If that lasts, the database is replaced like a damaged one."""
        self._log.record(_DATABASE, self._documents.read_errors())
        if lost := self._log.lost(_DATABASE):
            self._documents.quarantine(lost[0].problem.message)
            self._log.record(_DATABASE, ())
        elif self._log.of(_DATABASE):
            return False

        was_created = self._documents.open()
        if was_created and self._unloaded and not lost:
            message = f"the database {self._folder / DATABASE} was missing or empty, so a new one was created"
            self._problems.append(DATABASE_DAMAGED.problem(message))
        return True

    def _read_mesh(self, mesh: str) -> StoredMesh | None:
        """Read a mesh without its documents, and log its damage. None if it cannot run."""
        folder = MeshFolder(self._meshes / mesh)
        try:
            stored, found = folder.load()
        except OSError as error:
            stored = None
            found = [unreadable(folder.path, DESCRIPTION, error)]
        except LocalError as error:
            stored = None
            found = [Damage(DESCRIPTION.name, Fault.UNREADABLE, error.problem)]
        self._log.record(mesh, found)

        awaits_manifest = any(each.file == MANIFEST and each not in self._log.lost(mesh) for each in found)
        return None if awaits_manifest else stored

    def _is_lost(self, mesh: str) -> bool:
        return any(each.file in (DESCRIPTION.name, WIREGUARD_KEY.name) for each in self._log.lost(mesh))

    def _has_regained_key(self, mesh: str) -> bool:
        with suppress(LocalError):  # If a file stays damaged, it is logged below.
            self._repair_mesh(mesh)
        stored = self._read_mesh(mesh)
        if stored is None:
            return False
        regained = secret_keys(stored).keys() - secret_keys(self._known[mesh]).keys()
        return bool(regained)

    def _repair_mesh(self, mesh: str) -> None:
        if mesh in self._known:
            with store_errors(f"repair {self._meshes / mesh}"):
                MeshFolder(self._meshes / mesh).repair(self._known[mesh])

    def _mark_loaded(self, mesh: StoredMesh) -> None:
        self._known[mesh.id] = replace(mesh, documents=(), manifest=Manifest())
        self._unloaded.discard(mesh.id)
        self._readable.discard(mesh.id)
        # From now on the Membership actor reports a lost manifest.
        self._log.record(mesh.id, [each for each in self._log.of(mesh.id) if each.file != MANIFEST])

    def _drop(self, mesh: str) -> None:
        self._known.pop(mesh, None)
        self._unloaded.discard(mesh)
        self._readable.discard(mesh)
        self._log.record(mesh, ())


def _check_sizes(documents: Iterable[bytes]) -> None:
    for document in documents:
        if not 0 < len(document) <= MAX_REMOVE:  # The limit for an admin's documents, which are the largest.
            message = f"a document of {len(document)} bytes cannot be saved: the limit is {MAX_REMOVE}"
            raise LocalError("mesh-invalid", message, "split it")
