"""Loads and saves the state folder: this node's keys, its meshes, and every signed document that it knows.

Keys and mesh descriptions are files, each replaced atomically. Documents are opaque bytes in SQLite, so a lost database
costs neither a key nor a membership. A mesh exists if its `mesh.json` exists: this file is written last and removed
first. Damaged files are renamed and reported. Each mesh's manifest lists what the database should contain, and records
whether it was damaged.

This module never parses a document, never deletes a key that might be the only authority over a mesh, and every write
is durable when its method returns.

    lock  identity.key  curve.key  state.db  ended.json  last-host (where the folder was last used, to detect clones)
    meshes/<mesh id>/{mesh.json, manifest.json, wireguard.key, admin.key, root.key}

An upgrade that changes the database leaves the old one as `state.db.version-N` (`schema.py`).
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, Secret, new_secret
from smeg.documents.signing import MAX_REMOVE
from smeg.edges.disk.backup import MESHES, finish_restore, write_archive
from smeg.edges.disk.copied_state import set_aside
from smeg.edges.disk.document_table import DATABASE, DocumentTable
from smeg.edges.disk.ended_meshes import add_ended_mesh, clear_ended_meshes, read_ended_meshes
from smeg.edges.disk.files import clear_temporaries, ensure_private_folder, store_errors
from smeg.edges.disk.keyfiles import read_secret, write_secret
from smeg.edges.disk.last_host import is_last_host, record_host
from smeg.edges.disk.lock import StateLock
from smeg.edges.disk.mesh_description import encode
from smeg.edges.disk.mesh_folder import BACKED_UP, EXPORTED, MeshFolder, is_folder_of_left_mesh
from smeg.edges.disk.symlinks import refuse_links
from smeg.errors import LocalError, Problem
from smeg.messages import Loaded
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import EndedMesh, StoredMesh
from smeg.problems.daemon import DATABASE_DAMAGED, MESH_DAMAGED, STORE_FAILED
from smeg.problems.members import REPLACED_BY_RESTORE
from smeg.replacing import replace

_MESH_ID = re.compile(r"[a-z2-7]{1,63}")
_NODE_KEYS = ("identity.key", "curve.key")  # For signatures, and for ZeroMQ's CURVE transport.
_DAMAGED_FOLDER = re.compile(r"([a-z2-7]{1,63})\.damaged-\d+")


class Store:
    """Holds the state folder's lock from construction to `close`. Only one thread may use it at a time.

    Every method may raise `LocalError` `store-failed` (disk full, I/O error, no access). Then the data is not saved,
    and the call may be repeated. Construction also raises `already-running` and `folder-exposed`."""

    def __init__(self, folder: Path, entropy: Entropy) -> None:
        ensure_private_folder(folder)
        refuse_links(folder)
        self._folder = folder
        self._meshes = folder / MESHES
        self._entropy = entropy
        self._lock = StateLock(folder)
        try:
            finish_restore(folder)
        except BaseException:
            self._lock.close()
            raise
        self._documents = DocumentTable(folder / DATABASE)
        self._closed = False

    def load(self) -> Loaded:
        """Load everything. Damage is reported in `problems`. If this node has no keys yet, they are generated. Keys
        that no mesh needs are regenerated at each boot, so that machines from one image are different nodes.

        Problem codes: `database-damaged`, `mesh-damaged`, `mesh-newer`, `key-file-damaged`, `store-failed`.

        Raises `LocalError`: `database-newer`, `store-failed`, and `key-file-exposed` for any key. For this node's own
        keys, it also raises `key-file-damaged`, and `key-file-missing` if there are meshes.
        """
        self._check_open()
        problems: list[Problem] = []
        with store_errors(f"read the state in {self._folder}"):
            clear_temporaries(self._folder)
            ensure_private_folder(self._meshes)
            was_replaced = self._was_replaced_by_restore()
            if was_replaced:
                # A machine restored from this node's backup has the keys now, and no remaining mesh needs them.
                for name in _NODE_KEYS:
                    (self._folder / name).unlink(missing_ok=True)
            has_meshes = not was_replaced and any(self._meshes.glob("*/mesh.json"))
            identity_key, transport_key = self._load_node_keys(must_exist=has_meshes)
            is_new_database = self._documents.open()
            if is_new_database and has_meshes:
                message = f"the database {self._folder / DATABASE} was missing or empty, so a new one was created"
                problems.append(DATABASE_DAMAGED.problem(message))
            meshes, not_loaded = self._load_meshes(problems)
        with suppress(LocalError):
            # On a full disk, a node without meshes gets new keys at each start. That does no harm.
            record_host(self._folder)
        documents = self._documents.read()
        loaded = tuple(self._attach_documents_and_record_loss(mesh, documents.get(mesh.id, ())) for mesh in meshes)
        with suppress(LocalError):
            # Delete the documents of unfinished joins and removed meshes. After a failure, the next start retries.
            self._documents.keep_only(not_loaded.union(mesh.id for mesh in meshes))
        problems.extend(self.take_problems())
        return Loaded(identity_key, transport_key, loaded, tuple(problems), read_ended_meshes(self._folder))

    def load_mesh(self, mesh: str) -> StoredMesh:
        """Load one mesh again. If the database is damaged, the mesh has no documents.

        Raises `LocalError`: `mesh-unknown`, `mesh-damaged`, `mesh-newer`, `key-file-exposed`.
        """
        folder = self._require_mesh(mesh)
        with store_errors(f"read {folder.path}"):
            try:
                stored = folder.read(problems=[])
            except ValueError as error:
                raise MESH_DAMAGED.error(f"{folder.path} is damaged: {error}", "restart") from error
        return self._attach_documents_and_record_loss(stored, self._documents.read(mesh).get(mesh, ()))

    def _attach_documents_and_record_loss(self, mesh: StoredMesh, documents: tuple[bytes, ...]) -> StoredMesh:
        """A loss is saved in the manifest at once, because the next start finds a sound database. Each mesh is saved
        with at least one document, this node's own, so a mesh without documents has lost them."""
        manifest = mesh.manifest
        if self._documents.has_found_damage or not documents:
            manifest = replace(manifest, was_damaged=True)
            # The Membership actor saves the manifest again, and reports and retries a failure of that write.
            with suppress(LocalError):
                self.save_manifest(mesh.id, manifest)
        return replace(mesh, documents=documents, manifest=manifest)

    def save_manifest(self, mesh: str, manifest: Manifest) -> None:
        """Raises `LocalError`: `mesh-unknown`."""
        self._require_mesh(mesh).write_manifest(manifest)

    def take_problems(self) -> tuple[Problem, ...]:
        """The problems for database damage that was found since the last call or `load`."""
        return self._documents.take_problems()

    def save_mesh(self, mesh: StoredMesh) -> None:
        """Save a new or changed mesh, atomically. Its documents are added to those that are already saved.

        If the mesh exists already, its documents may be saved even though the rest fails. That does no harm, because
        they are signed, and are only ever merged. If a root or admin seed is None, an existing key file stays. Raises
        `LocalError`: `mesh-invalid`."""
        self._check_open()
        folder = self._folder_of(mesh.id)
        description = encode(mesh)
        _check_sizes(mesh.documents)
        with store_errors(f"save mesh {mesh.id} in {folder.path}"):
            ensure_private_folder(self._meshes)
            had_folder = os.path.lexists(folder.path)  # Even a damaged mesh keeps its documents.
            is_new = not folder.recover()
            try:
                folder.stage(mesh)
                if had_folder:
                    self._documents.replace(mesh.id, obsolete=(), documents=mesh.documents)
                else:
                    self._documents.replace_all(mesh.id, mesh.documents)
                folder.commit(description)
            except BaseException:
                if is_new:
                    with suppress(OSError):
                        folder.remove()
                raise
        if is_new:
            # The user has joined or created a mesh, so the notices about ended ones are no longer needed.
            with suppress(OSError):
                clear_ended_meshes(self._folder)

    def replace_documents(self, mesh: str, obsolete_hashes: tuple[bytes, ...], documents: tuple[bytes, ...]) -> None:
        """Like `DocumentTable.replace`. Ignores unknown hashes. Also raises `mesh-unknown` and `mesh-invalid`."""
        self._require_mesh(mesh)
        _check_sizes(documents)
        self._documents.replace(mesh, obsolete_hashes, documents)

    def forget_mesh(self, mesh: str, ended: EndedMesh | None = None) -> Path | None:
        """Remove a mesh with its keys and documents, if there is one. After a failure, call it again.

        `ended` is the reason, if the user of this node has not asked for it. It is saved for `status`. A folder with a
        root or admin key is renamed instead, and loses only its WireGuard keys. Then its new path is returned.
        """
        self._check_open()
        folder = self._folder_of(mesh)
        if ended is not None:
            # Even if the disk is full, the keys must be removed.
            with suppress(LocalError):
                add_ended_mesh(self._folder, ended)
        with store_errors(f"remove {folder.path}"):
            kept = folder.retire()
        self._documents.replace_all(mesh, ())
        return kept

    def set_aside(self) -> Path:
        """Move the keys and meshes to a new folder, and return its path. Then only `close` may be called."""
        self._check_open()
        self._documents.close()
        aside = set_aside(self._folder)
        self._closed = True
        return aside

    def take_backup(self) -> Path:
        """Save everything in one archive, a private file in the state folder. See `backup.write_archive`."""
        self._check_open()
        return write_archive(self._folder, self._documents)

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
        """The meshes with a root key that has been saved nowhere else."""
        return self._meshes_where(MeshFolder.has_root_without_copy)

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

    def _was_replaced_by_restore(self) -> bool:
        """Whether a machine that was restored from a backup has replaced this one, and no mesh is left here."""
        if any(_MESH_ID.fullmatch(path.parent.name) for path in self._meshes.glob("*/mesh.json")):
            return False
        return any(ended.problem.code == REPLACED_BY_RESTORE.code for ended in read_ended_meshes(self._folder))

    def _load_node_keys(self, *, must_exist: bool) -> list[Secret]:
        """Read or create the `_NODE_KEYS`. Keys that no mesh needs are replaced if other machines may have them too."""
        has_left_all = all(map(is_folder_of_left_mesh, os.listdir(self._meshes)))
        may_be_cloned = has_left_all and not is_last_host(self._folder)
        keys = []
        for name in _NODE_KEYS:
            path = self._folder / name
            secret = read_secret(path) if must_exist or os.path.lexists(path) else None
            if secret is None or may_be_cloned:
                secret = new_secret(self._entropy)
                write_secret(path, secret)
            keys.append(secret)
        return keys

    def _load_meshes(self, problems: list[Problem]) -> tuple[list[StoredMesh], set[str]]:
        """Returns the meshes without their documents, and the ids of those that are on disk but were not loaded."""
        meshes: list[StoredMesh] = []
        not_loaded: set[str] = set()
        for name in sorted(os.listdir(self._meshes)):
            path = self._meshes / name
            if (aside := _DAMAGED_FOLDER.fullmatch(name)) is not None:
                not_loaded.add(aside[1])
            if not _MESH_ID.fullmatch(name) or path.is_symlink() or not path.is_dir():
                continue
            folder = MeshFolder(path)
            try:
                with store_errors(f"read {path}"):
                    clear_temporaries(path)
                    meshes.append(folder.read(problems))
            except ValueError as error:
                problem = folder.set_aside_or_remove(str(error))
                if problem is not None:
                    not_loaded.add(name)
                    problems.append(problem)
            except LocalError as error:
                if error.problem.code not in ("store-failed", "mesh-newer"):
                    raise
                not_loaded.add(name)
                problems.append(error.problem)
        return meshes, not_loaded


def _check_sizes(documents: Iterable[bytes]) -> None:
    for document in documents:
        if not 0 < len(document) <= MAX_REMOVE:  # The limit for an admin's documents, which are the largest.
            message = f"a document of {len(document)} bytes cannot be saved: the limit is {MAX_REMOVE}"
            raise LocalError("mesh-invalid", message, "split it")
