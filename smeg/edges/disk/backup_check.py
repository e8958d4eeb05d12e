"""Finds the damage that a backup has: in the state folder when it is archived, and in the files that a restore unpacks.

It covers the keys, the meshes, the database, and the settings that decide where traffic may go.
"""

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from smeg.commands.node import DamagedFile
from smeg.commands.values import problem_row
from smeg.crdt.persisted_state import verify_admission
from smeg.documents.addresses import MESH_ID
from smeg.documents.keys import NodeKey, node_key
from smeg.documents.verifier import Verifier
from smeg.edges.disk import loader
from smeg.edges.disk.bridge_file import load_bridged
from smeg.edges.disk.document_table import DocumentTable
from smeg.edges.disk.exit_override import load_exit_override
from smeg.edges.disk.keyfiles import parse_key
from smeg.edges.disk.mesh_folder import MeshFolder
from smeg.edges.disk.shares_file import load_shares
from smeg.edges.disk.state_files import CURVE_KEY, DATABASE, DESCRIPTION, IDENTITY_KEY, MESHES, StateFile
from smeg.errors import RemoteError
from smeg.model.storage.damage import Damage
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.catalogue import is_problem
from smeg.util.replacing import replace


class BackupCheck:
    """`expected` are the ids of meshes that have to exist. Raises `OSError` and `LocalError`."""

    def __init__(self, folder: Path, table: DocumentTable, expected: Iterable[str] = ()) -> None:
        self._folder = folder
        self.damaged: dict[str, DamagedFile] = {}
        """By their paths in the folder."""
        self.meshes: list[StoredMesh] = []
        """The meshes whose own files let them run, with their documents."""
        self._documents, self._has_corrupt_documents = table.peek()

        identity, identity_damage = loader.load(folder, IDENTITY_KEY, parse_key, is_expected=True)
        _, curve_damage = loader.load(folder, CURVE_KEY, parse_key, is_expected=True)
        self.node: NodeKey | None = node_key(identity) if identity is not None else None
        settings_damage = (load(folder)[1] for load in (load_exit_override, load_shares, load_bridged))
        for damage in filter(None, (identity_damage, curve_damage, *settings_damage)):
            self.add(damage.file, damage)

        for mesh in sorted({*self._meshes_on_disk(), *expected}):
            self._check_mesh(mesh)

    @property
    def usable_meshes(self) -> list[StoredMesh]:
        """The meshes that a daemon would run."""
        return [] if self.damaged.keys() & {IDENTITY_KEY.name, CURVE_KEY.name} else self.meshes

    def add(self, path: str, damage: Damage) -> None:
        """A mere note is no damage: the user may have deleted that key on purpose."""
        if is_problem(damage.problem.code):
            self.damaged.setdefault(path, {"file": path, **problem_row(damage.problem)})

    def _meshes_on_disk(self) -> Iterator[str]:
        for path in self._folder.glob(f"{MESHES}/*"):
            if not MESH_ID.fullmatch(path.name) or not path.is_dir(follow_symlinks=False):
                continue
            # An unreadable folder must not pass for the remains of an unfinished join.
            if MeshFolder(path).is_mesh() or not os.access(path, os.R_OK | os.X_OK, effective_ids=True):
                yield path.name

    def _check_mesh(self, mesh: str) -> None:
        inside = f"{MESHES}/{mesh}/"
        stored, found = MeshFolder(self._folder / inside).load()
        for damage in found:
            self.add(inside + damage.file, damage)
        if stored is None:
            return

        try:
            certified = verify_admission(mesh, stored.admission, Verifier())
        except ValueError, RemoteError:
            self._add_invalid(inside, DESCRIPTION, "its certificates are not valid")
            return
        if self.node not in (None, certified.node):
            self._add_invalid("", IDENTITY_KEY, "it is not the key that mesh.json names")

        documents = self._documents.get(mesh, ())
        has_recorded_loss = stored.manifest.was_damaged and not stored.manifest.was_lost
        # Each mesh is saved with at least one document.
        if has_recorded_loss or self._has_corrupt_documents or not documents:
            self._add_invalid("", DATABASE, "it has lost documents")
        self.meshes.append(replace(stored, documents=documents))

    def _add_invalid(self, inside: str, file: StateFile, reason: str) -> None:
        self.add(inside + file.name, loader.invalid(self._folder / inside / file.name, file, reason))
