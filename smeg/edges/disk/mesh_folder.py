"""Reads and atomically updates the folder of one mesh: its key files and `mesh.json`, whose write is the commit point.

A replacement key is staged in a `.next` file until `mesh.json` names it, so a crash leaves either the old mesh or the
new one. A root or admin key may be the only authority over a mesh, so its folder is renamed instead of deleted.
*Planned* and *former* are the next and the previous WireGuard key during a key rotation.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from shutil import rmtree

import msgspec

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.documents.keys import Secret, x25519_public
from smeg.edges.disk.files import PRIVATE_FILE, append_suffix, ensure_private_folder, sync_folder, write_file
from smeg.edges.disk.keyfiles import read_secret, write_secret
from smeg.edges.disk.mesh_description import (
    MAX_DESCRIPTION_BYTES,
    PUBLIC_KEY_OF,
    ROTATION_KEYS,
    Description,
    parse,
    secret_keys,
)
from smeg.errors import LocalError, Problem, RemoteError
from smeg.model.membership.key_rotation import PlannedKey, PreviousKey
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.daemon import MESH_DAMAGED

BACKED_UP = "backed-up"
"""An empty marker file: a backup has the keys, too."""
EXPORTED = "root-exported"
"""An empty marker file: the user has exported the root key."""
ENDPOINTS = "endpoints"
"""A cache of the WireGuard endpoints that worked after others had failed, newest first. Ignored if unreadable."""
MANIFEST = "manifest.json"
"""Lists the admin-signed documents that the database should contain, so that their loss is detected."""
_MAX_ENDPOINTS_BYTES = 64 * 1024
_UNUSABLE_KEY_CODES = ("key-file-missing", "key-file-damaged")


class MeshFolder:
    """The folder of one mesh, named after its id. Methods may raise `OSError` and `LocalError`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._description = path / "mesh.json"

    def is_mesh(self) -> bool:
        """Whether the mesh exists: it was committed, and has not been removed since."""
        return self._description.is_file()

    def read(self, problems: list[Problem]) -> StoredMesh:
        """Complete an interrupted save, and read the mesh without its documents. A damaged root or admin key is only
        added to `problems`.

        Raises `ValueError` if the mesh is unfinished or damaged, and `LocalError` (`mesh-newer`).
        """
        description = self._read_description()
        try:
            self._commit_staged_keys(description.keys)
            wireguard = read_secret(self.path / "wireguard.key")
        except LocalError as error:
            if error.problem.code not in _UNUSABLE_KEY_CODES:
                raise
            raise ValueError(error.problem.message) from error
        if x25519_public(wireguard) != description.keys["wireguard"]:
            raise ValueError("wireguard.key is not the key that mesh.json names")
        planned = self._read_rotation_key("planned", description.keys)
        former = self._read_rotation_key("former", description.keys)
        return StoredMesh(
            id=self.path.name,
            name=description.name,
            root=description.root,
            interface=description.interface,
            listen_port=description.listen_port,
            wireguard=wireguard,
            admission=description.admission,  # The certificates that prove this node's membership.
            contacts=description.contacts,  # The last known endpoints of some members.
            root_seed=_read_key(self.path / "root.key", problems),
            admin_seed=_read_key(self.path / "admin.key", problems),
            statics=description.statics,  # The devices that this peer has added.
            profile=description.profile,
            planned=PlannedKey(planned, description.planned_overlap) if planned is not None else None,
            former=PreviousKey(former, *description.former) if former is not None else None,
            worked=self._read_endpoints(),  # The endpoints at which WireGuard has responded.
            restored=description.restored,
            stale=description.stale,  # From a backup, so others may have newer documents of this node.
            dead_since=description.dead_since,
            expired_devices=description.expired_devices,
            known_at=description.known_at,  # This node's endpoints when it last heard a member.
            witnessed_deaths=description.witnessed_deaths,  # The members that this node itself saw fail.
            manifest=self._read_manifest(),
        )

    def _read_rotation_key(self, stem: str, public_keys: Mapping[str, bytes]) -> Secret | None:
        """A planned or former key. The mesh works without it, so a damaged one is treated as missing."""
        secret = _read_key(self.path / f"{stem}.key") if stem in public_keys else None
        return secret if secret is not None and x25519_public(secret) == public_keys[stem] else None

    def _read_endpoints(self) -> tuple[Endpoint, ...]:
        try:
            with open(self.path / ENDPOINTS, "rb") as file:
                return tuple(map(parse_endpoint, file.read(_MAX_ENDPOINTS_BYTES).decode("ascii").splitlines()))
        except (OSError, UnicodeDecodeError, RemoteError):
            return ()

    def write_endpoints(self, endpoints: Iterable[Endpoint]) -> None:
        write_file(self.path / ENDPOINTS, "".join(f"{endpoint}\n" for endpoint in endpoints).encode(), PRIVATE_FILE)

    def _read_manifest(self) -> Manifest:
        try:
            return msgspec.json.decode((self.path / MANIFEST).read_bytes(), type=Manifest)
        except FileNotFoundError:
            return Manifest()
        except (msgspec.DecodeError, UnicodeDecodeError):
            # The unreadable manifest may have recorded that documents were lost.
            return Manifest(was_damaged=True)

    def write_manifest(self, manifest: Manifest) -> None:
        write_file(self.path / MANIFEST, msgspec.json.encode(manifest), PRIVATE_FILE)

    def write_marker(self, name: str) -> None:
        write_file(self.path / name, b"", PRIVATE_FILE)

    def has_keys_without_copy(self) -> bool:
        """Whether this mesh has a root or admin key that is nowhere else. If the root key was exported, the admin key
        is not needed, because the root key can make others."""
        has_copy = any((self.path / name).exists() for name in (BACKED_UP, EXPORTED))
        return self.is_mesh() and bool(self._signing_key_files()) and not has_copy

    def has_root_without_copy(self) -> bool:
        return self.has_keys_without_copy() and (self.path / "root.key").exists()

    def recover(self) -> bool:
        """Complete an interrupted save, or move a damaged folder aside. Returns whether the mesh exists."""
        if not os.path.lexists(self.path):
            return False
        try:
            self._commit_staged_keys(self._read_description().keys)
        except ValueError as error:
            self.set_aside_or_remove(str(error))
            return False
        return True

    def stage(self, mesh: StoredMesh) -> None:
        """Write the key files. A replacement key stays in a `.next` file until `commit`."""
        ensure_private_folder(self.path)
        for stem, key in secret_keys(mesh).items():
            path = self.path / f"{stem}.key"
            present = _read_key(path)
            if present != key:
                if stem in ("root", "admin"):
                    (self.path / BACKED_UP).unlink(missing_ok=True)
                write_secret(path if present is None else append_suffix(path, ".next"), key)

    def commit(self, description: bytes) -> None:
        """Replace `mesh.json`. From then on the mesh exists, and the staged keys are its keys."""
        write_file(self._description, description, PRIVATE_FILE)
        self._commit_staged_keys(parse(description, self.path.name).keys)

    def forget_root(self) -> None:
        """Delete the root key. Raises `LocalError` (`root-not-exported`) if it was not exported."""
        if not (self.path / EXPORTED).exists():
            hint = "save it first: `smeg-cli root export FILE`"
            raise LocalError("root-not-exported", "the root key is nowhere else", hint)
        (self.path / "root.key").unlink(missing_ok=True)
        sync_folder(self.path)

    def set_aside_or_remove(self, reason: str) -> Problem | None:
        """Rename a damaged folder and return the problem, or delete the remains of an unfinished join or removal."""
        is_complete = {"mesh.json", "wireguard.key"} <= set(os.listdir(self.path))
        if not is_complete and not self._signing_key_files():
            self.remove()
            return None
        new_path = self._rename("damaged")
        message = f"the mesh in {self.path} was not loaded ({reason}); its folder was renamed to {new_path.name}"
        return MESH_DAMAGED.problem(message)

    def retire(self) -> Path | None:
        """Remove the mesh from this node, if it has a folder. A folder with a root or admin key is renamed instead, and
        loses only its WireGuard keys. Returns the new path in that case."""
        if not self.path.is_dir():
            return None
        # Without `mesh.json` the mesh was never created, and no other node has ever heard of it.
        if not self._signing_key_files() or not self._description.exists():
            self.remove()
            return None
        kept = self._rename("left")
        for name in (*_key_file_names("wireguard", *ROTATION_KEYS), MANIFEST):
            (kept / name).unlink(missing_ok=True)
        sync_folder(kept)
        return kept

    def remove(self) -> None:
        """Delete the folder. `mesh.json` and the root and admin keys go first, because the next start deletes the
        remains of a crash only if they have none of these."""
        self._description.unlink(missing_ok=True)
        sync_folder(self.path)
        for name in _key_file_names("root", "admin"):
            (self.path / name).unlink(missing_ok=True)
        rmtree(self.path)
        sync_folder(self.path.parent)

    def _read_description(self) -> Description:
        """Raises `ValueError` if `mesh.json` is missing or damaged."""
        try:
            with open(self._description, "rb") as file:
                data = file.read(MAX_DESCRIPTION_BYTES + 1)
        except (FileNotFoundError, IsADirectoryError, NotADirectoryError) as error:
            raise ValueError("it has no mesh.json") from error
        return parse(data, self.path.name)

    def _commit_staged_keys(self, public_keys: Mapping[str, bytes]) -> None:
        """Rename the `.next` files whose keys `mesh.json` names, and remove the others. Planned and former keys
        that it no longer names are removed, too."""
        for stem, public_key in PUBLIC_KEY_OF.items():
            path = self.path / f"{stem}.key"
            staged = append_suffix(path, ".next")
            if os.path.lexists(staged):
                if public_key(read_secret(staged)) == public_keys.get(stem):
                    os.replace(staged, path)
                else:
                    staged.unlink()
                sync_folder(self.path)
            if stem in ROTATION_KEYS and stem not in public_keys and os.path.lexists(path):
                path.unlink()
                sync_folder(self.path)

    def _signing_key_files(self) -> set[str]:
        return set(os.listdir(self.path)).intersection(_key_file_names("root", "admin"))

    def _rename(self, reason: str) -> Path:
        """Give the folder a name under which it is not loaded. Returns its new path."""
        number = 1
        while os.path.lexists(new_path := append_suffix(self.path, f".{reason}-{number}")):
            number += 1
        os.rename(self.path, new_path)
        sync_folder(self.path.parent)
        return new_path


def is_folder_of_left_mesh(name: str) -> bool:
    """Whether `MeshFolder.retire` has given a folder this name."""
    return ".left-" in name


def _key_file_names(*stems: str) -> list[str]:
    return [f"{stem}{suffix}" for stem in stems for suffix in (".key", ".key.next")]


def _read_key(path: Path, problems: list[Problem] | None = None) -> Secret | None:
    """None if the key file is missing or damaged. Damage is added to `problems`."""
    try:
        return read_secret(path)
    except LocalError as error:
        if error.problem.code not in _UNUSABLE_KEY_CODES:
            raise
        if problems is not None and error.problem.code == "key-file-damaged":
            problems.append(error.problem)
    return None
