"""Reads and atomically updates the folder of one mesh: its key files and `mesh.json`, whose write is the commit point.

A replacement key is staged in a `.next` file until `mesh.json` names it, so a crash leaves either the old mesh or the
new one. A root or admin key may be the only authority over a mesh, so its folder is renamed instead of deleted.
*Planned* and *former* are the next and the previous WireGuard key during a key rotation.

The *description* is the content of `mesh.json`, and a key's *stem* is its file name without `.key`. The *manifest*
lists the admin documents that the database must contain. It is written after `mesh.json` and removed before it, so a
manifest without a `mesh.json` proves a loss. Likewise, `mesh.json` names the keys that must exist.
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import lru_cache, partial
from pathlib import Path
from shutil import rmtree

import msgspec
import orjson

from smeg.documents.endpoints import Endpoint, parse_endpoint
from smeg.documents.keys import Secret
from smeg.edges.disk import loader
from smeg.edges.disk import state_files as files
from smeg.edges.disk.files import (
    PRIVATE_FILE,
    append_suffix,
    clear_archives,
    ensure_private_folder,
    sync_folder,
    write_file,
)
from smeg.edges.disk.keyfiles import encode_key, parse_key, write_secret
from smeg.edges.disk.mesh_description import PUBLIC_KEY_OF, ROTATION_KEYS, Description, encode, parse, secret_keys
from smeg.errors import LocalError, Problem, RemoteError
from smeg.model.devices.device_list import Device, read_devices, with_unlisted
from smeg.model.devices.device_states import DeviceState, States, validated
from smeg.model.storage.damage import Damage, Fault
from smeg.model.storage.manifest import Manifest
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.problems.daemon import ADMIN_KEY_MISSING, MESH_DAMAGED
from smeg.util.replacing import replace

BACKED_UP = files.BACKED_UP.name
EXPORTED = files.ROOT_EXPORTED.name
ENDPOINTS = files.ENDPOINTS.name
MANIFEST = files.MANIFEST.name
_KEY_FILES = {
    "wireguard": files.WIREGUARD_KEY,
    "admin": files.ADMIN_KEY,
    "root": files.ROOT_KEY,
    "planned": files.PLANNED_KEY,
    "former": files.FORMER_KEY,
}


class MeshFolder:
    """The folder of one mesh, named after its id. Methods may raise `OSError` and `LocalError`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._description = path / files.DESCRIPTION.name
        self._parse_description = partial(parse, mesh=path.name)

    def is_mesh(self) -> bool:
        """Whether the mesh exists: it was committed, and has not been removed since."""
        return self._description.exists() or (self.path / MANIFEST).exists()

    def is_dormant(self) -> bool:
        description, _ = self._load_description()
        return description is not None and description.dormant is not None

    def load(self) -> tuple[StoredMesh | None, list[Damage]]:
        """Complete an interrupted save, and read the mesh without its documents. It is None if `mesh.json` or
        `wireguard.key` is damaged."""
        description, damage = self._load_description(is_expected=True)
        if description is None:
            return None, [damage] if damage is not None else []
        public_keys = description.public_keys()
        self._commit_staged_keys(public_keys)

        secrets: dict[str, Secret] = {}
        damages: list[Damage | None] = []
        for stem in _KEY_FILES:
            secret, key_damage = self._load_key(stem, public_keys)
            damages.append(key_damage)
            if secret is not None:
                secrets[stem] = secret

        manifest, manifest_damage = loader.load(self.path, files.MANIFEST, _parse_manifest)
        if manifest_damage is not None:
            manifest = Manifest(was_damaged=True, was_lost=True)

        # A `mesh.json` that 1.7.0 has rewritten lacks the unlisted devices. Their copy brings them back.
        copied, copy_damage = loader.load(self.path, files.UNLISTED_DEVICES, _parse_unlisted)
        devices = description.devices()
        if all(each.is_listed for each in devices):
            devices = with_unlisted(devices, copied or ())

        found = [each for each in (*damages, manifest_damage, copy_damage) if each is not None]
        if "wireguard" not in secrets:
            return None, found

        worked, _ = loader.load(self.path, files.ENDPOINTS, _parse_endpoints)
        stored = replace(description.to_mesh(secrets), device_states=self._load_device_states())
        return replace(stored, devices=devices, worked=worked or (), manifest=manifest or Manifest()), found

    def _load_device_states(self) -> States:
        states, _ = loader.load(self.path, files.DEVICE_STATES, _parse_device_states)
        return states or ()

    def repair(self, known: StoredMesh) -> None:
        """Rewrite `mesh.json` and the keys from memory, if they are damaged. Missing files may have been deleted on
        purpose, so they stay missing."""
        _, damage = self._load_description()
        if _is_repairable(damage):
            loader.save(self.path, files.DESCRIPTION, self._parse_description, encode(known))
        description, _ = self._load_description()
        public_keys = description.public_keys() if description is not None else {}
        for stem, secret in secret_keys(known).items():
            # After a save that has failed halfway, the disk may have newer keys than `known`.
            if public_keys.get(stem) != PUBLIC_KEY_OF[stem](secret):
                continue
            _, damage = self._load_key(stem, public_keys)
            if _is_repairable(damage):
                loader.save(self.path, _KEY_FILES[stem], _key_parser(stem, public_keys), encode_key(secret))

    def _load_description(self, is_expected: bool = False) -> tuple[Description | None, Damage | None]:
        return loader.load(self.path, files.DESCRIPTION, self._parse_description, is_expected)

    def _load_key(self, stem: str, public_keys: Mapping[str, bytes]) -> tuple[Secret | None, Damage | None]:
        """`public_keys` are those that `mesh.json` names. The owner of a root key is meant to move it away."""
        is_expected = stem in public_keys and stem != "root"
        secret, damage = loader.load(self.path, _KEY_FILES[stem], _key_parser(stem, public_keys), is_expected)
        if stem == "admin" and damage is not None and damage.fault is Fault.MISSING:
            # Only a note, so that deleting a damaged key that has no backup makes the node healthy again.
            damage = replace(damage, problem=ADMIN_KEY_MISSING.problem(damage.problem.message))
        return secret, damage

    def write_endpoints(self, endpoints: Iterable[Endpoint]) -> None:
        text = "".join(f"{endpoint}\n" for endpoint in endpoints)
        loader.save(self.path, files.ENDPOINTS, _parse_endpoints, text.encode())

    def write_manifest(self, manifest: Manifest) -> None:
        loader.save(self.path, files.MANIFEST, _parse_manifest, msgspec.json.encode(manifest))

    def write_marker(self, name: str) -> None:
        write_file(self.path / name, b"", PRIVATE_FILE)

    def has_keys_without_copy(self) -> bool:
        """Whether this mesh has a root or admin key that is nowhere else. If the root key was exported, the admin key
        is not needed, because the root key can make others."""
        has_copy = any((self.path / name).exists() for name in (BACKED_UP, EXPORTED))
        return self.is_mesh() and bool(self._signing_key_files()) and not has_copy and not self.is_dormant()

    def has_unexported_root(self) -> bool:
        return self.is_mesh() and (self.path / files.ROOT_KEY.name).exists() and not (self.path / EXPORTED).exists()

    def recover(self) -> bool:
        """Complete an interrupted save, or clear away an unfinished join. Returns whether the mesh exists."""
        if not os.path.lexists(self.path):
            return False
        if not self.is_mesh():
            self.set_aside_or_remove("it has no mesh.json")
            return False
        description, damage = self._load_description()
        if damage is not None and damage.fault is Fault.REFUSED:
            raise damage.error()
        if description is not None:
            self._commit_staged_keys(description.public_keys())
        return True

    def describe(self, mesh: StoredMesh) -> bytes:
        """The new `mesh.json`. It keeps naming an admin key that could not be read, so that its loss stays known."""
        admin_key = None
        if mesh.admin_seed is None:
            on_disk, _ = self._load_description()
            if on_disk is not None:
                admin_key = on_disk.public_keys().get("admin")
        return encode(mesh, admin_key=admin_key)

    def stage(self, mesh: StoredMesh) -> None:
        """Write the key files. A replacement key stays in a `.next` file until `commit`."""
        ensure_private_folder(self.path)
        for stem, key in secret_keys(mesh).items():
            file = _KEY_FILES[stem]
            present, _ = loader.load(self.path, file, parse_key)
            if present != key and stem in ("root", "admin"):
                (self.path / BACKED_UP).unlink(missing_ok=True)  # No earlier backup has the new key.
            if present is None:
                loader.save(self.path, file, parse_key, encode_key(key))
            elif present != key:
                write_secret(self.path / _staged(file).name, key)

    def commit(self, description: bytes) -> None:
        """Replace `mesh.json`. From then on the mesh exists, and the staged keys are its keys."""
        with self.committing(description):
            pass

    @contextmanager
    def committing(self, description: bytes) -> Iterator[None]:
        """Run the `with` block, and then `commit` unless it has raised. The new files are written under temporary names
        first, so on a full disk the block does not run, and no file changes."""
        parsed = self._parse_description(description)
        unlisted = [each.fields() for each in parsed.devices() if not each.is_listed]
        # The copy in `devices.json` changes first. A stale one would bring the last unlisted device back after a crash.
        with loader.staged(self.path, files.DESCRIPTION, self._parse_description, description):
            if unlisted:
                with loader.staged(self.path, files.UNLISTED_DEVICES, _parse_unlisted, orjson.dumps(unlisted)):
                    yield
            else:
                yield
                loader.remove(self.path, files.UNLISTED_DEVICES, _parse_unlisted)
        self._commit_staged_keys(parsed.public_keys())

    def staged_device_states(self, states: States) -> AbstractContextManager[None]:
        """Replace the states after the `with` block. Use it within `committing`: after a crash, they overrule the
        devices in `mesh.json`."""
        if states == self._load_device_states():
            return nullcontext()
        return loader.staged(self.path, files.DEVICE_STATES, _parse_device_states, msgspec.json.encode(states))

    def forget_root(self) -> None:
        """Delete every copy of the root key. Raises `LocalError` (`root-not-exported`) if it was not exported."""
        if not (self.path / EXPORTED).exists():
            hint = "save it first: `smeg-cli recovery-code`, or `smeg-cli root export FILE`"
            raise LocalError("root-not-exported", "the root key is nowhere else", hint)
        self._delete_copies(files.ROOT_KEY.name)

    def delete_signing_keys(self) -> Path | None:
        """After `retire`: delete every copy of the root and admin keys, and the folders that were kept for them. If the
        root key is nowhere else, this deletes nothing, and returns its folder."""
        retired = sorted(self.path.parent.glob(f"{self.path.name}.left-*"))
        with_root = [folder for folder in retired if (folder / files.ROOT_KEY.name).exists()]
        is_exported = any((folder / EXPORTED).exists() for folder in retired)
        if with_root and not is_exported:
            return with_root[-1]

        self._delete_copies(files.ROOT_KEY.name)
        self._delete_copies(files.ADMIN_KEY.name)
        for folder in retired:
            rmtree(folder)
            sync_folder(folder.parent)
        return None

    def _delete_copies(self, key_file: str) -> None:
        state = self.path.parent.parent
        clear_archives(state)
        # The key may also be staged, damaged, or in a folder of this mesh that was left or set aside.
        pattern = f"{files.MESHES}/{self.path.name}*/*{key_file}*"
        for key in [*state.glob(f"{files.OLD_STATE.name}/{pattern}"), *state.glob(pattern)]:
            key.unlink(missing_ok=True)
            sync_folder(key.parent)

    def set_aside_or_remove(self, reason: str) -> Problem | None:
        """Delete the remains of an unfinished join or removal. If they include a root or admin key, rename the folder
        instead, and return the problem."""
        if not self._signing_key_files():
            self.remove()
            return None
        new_path = self._rename("damaged")
        message = f"the mesh in {self.path} was not loaded ({reason}); its folder was renamed to {new_path.name}"
        return MESH_DAMAGED.problem(message)

    def retire(self) -> Path | None:
        """Remove the mesh from this node, if it has a folder. A folder with a root or admin key is renamed instead, and
        loses only its WireGuard keys and its webhook. Returns the new path in that case."""
        if not self.path.is_dir():
            return None
        # No other node has ever heard of a mesh that was not committed.
        if not self._signing_key_files() or not self.is_mesh():
            self.remove()
            return None
        kept = self._rename("left")
        for name in (*_key_file_names("wireguard", *ROTATION_KEYS), MANIFEST, files.ALERTS.name):
            (kept / name).unlink(missing_ok=True)
        sync_folder(kept)
        return kept

    def remove(self) -> None:
        """Delete the folder. The manifest, `mesh.json` and the root and admin keys go first, because the next start
        deletes the remains of a crash only if they have none of these."""
        (self.path / MANIFEST).unlink(missing_ok=True)
        sync_folder(self.path)
        self._description.unlink(missing_ok=True)
        sync_folder(self.path)
        for name in _key_file_names("root", "admin"):
            (self.path / name).unlink(missing_ok=True)
        rmtree(self.path)
        sync_folder(self.path.parent)

    def _commit_staged_keys(self, public_keys: Mapping[str, bytes]) -> None:
        """Rename the `.next` files whose keys `mesh.json` names, and remove the others. Planned and former keys
        that it no longer names are removed, too. An unreadable `.next` file stays for the next attempt."""
        for stem, file in _KEY_FILES.items():
            path = self.path / file.name
            staged = self.path / _staged(file).name
            secret, _ = loader.load(self.path, _staged(file), parse_key)
            if secret is not None:
                if PUBLIC_KEY_OF[stem](secret) == public_keys.get(stem):
                    os.replace(staged, path)
                else:
                    staged.unlink()
                sync_folder(self.path)
            if stem in ROTATION_KEYS and stem not in public_keys and os.path.lexists(path):
                loader.remove(self.path, file, parse_key)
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


def _staged(key: files.StateFile) -> files.StateFile:
    return replace(files.STAGED_KEY, name=f"{key.name}.next")


def _is_repairable(damage: Damage | None) -> bool:
    return damage is not None and damage.fault in (Fault.INVALID, Fault.UNREADABLE)


def _key_parser(stem: str, public_keys: Mapping[str, bytes]) -> loader.Parser[Secret]:
    def parse_named_key(line: bytes) -> Secret:
        secret = parse_key(line)
        if stem in public_keys and PUBLIC_KEY_OF[stem](secret) != public_keys[stem]:
            raise ValueError("it is not the key that mesh.json names")
        return secret

    return parse_named_key


def _parse_unlisted(data: bytes) -> tuple[Device, ...]:
    return read_devices(orjson.loads(data), are_listed=False)


@lru_cache(maxsize=2)  # Every save of a mesh reads the file.
def _parse_device_states(data: bytes) -> States:
    try:
        return validated(msgspec.json.decode(data, type=tuple[DeviceState, ...]))
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from error


def _parse_manifest(data: bytes) -> Manifest:
    try:
        # All fields have defaults, so any JSON object would pass for a manifest.
        if "entries" not in msgspec.json.decode(data, type=dict[str, msgspec.Raw]):
            raise ValueError("it has no entries")
        return msgspec.json.decode(data, type=Manifest)
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from error


def _parse_endpoints(data: bytes) -> tuple[Endpoint, ...]:
    try:
        return tuple(map(parse_endpoint, data.decode("ascii").splitlines()))
    except RemoteError as error:
        raise ValueError(error.problem.message) from error
