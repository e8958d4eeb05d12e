"""Backs up and restores the state folder as a tar archive. `state_files.py` lists the files that are left out.

`smeg-cli backup` has the running daemon call `write_archive`, and encrypts the result (`backup_encryption.py`).
`smeg-cli restore` decrypts it, and calls `restore_archive` while no daemon runs. Each restored mesh is marked as stale,
so that the daemon first asks the other members for anything that this node has signed since the backup.

A restore is atomic. The files are unpacked into `STAGING_FOLDER`, renaming that to `COMMITTED_FOLDER` is the commit
point, and then they are moved into place. After a crash, `finish_restore` completes a committed restore, or discards an
uncommitted one.
"""

import io
import os
import re
import tarfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from shutil import rmtree
from typing import NamedTuple

from smeg.commands.node import DamagedFile
from smeg.crdt.persisted_state import documents_mentioning, load_persisted_state
from smeg.documents.addresses import MESH_ID
from smeg.documents.verifier import Verifier
from smeg.edges.disk import loader, state_files
from smeg.edges.disk.backup_check import BackupCheck
from smeg.edges.disk.bridge_file import load_bridged, marker_path
from smeg.edges.disk.copied_state import set_aside
from smeg.edges.disk.document_table import DATABASE, DocumentTable
from smeg.edges.disk.ended_meshes import clear_ended_meshes
from smeg.edges.disk.exit_override import map_excepted_users, parse_exit_override
from smeg.edges.disk.files import (
    PRIVATE_FILE,
    append_suffix,
    clear_archives,
    ensure_private_folder,
    store_errors,
    sync_folder,
    temporary_for,
    write_file,
)
from smeg.edges.disk.machine_file import forget_machine
from smeg.edges.disk.mesh_folder import BACKED_UP, MeshFolder, is_folder_of_left_mesh
from smeg.edges.disk.restored_name import write_restored_name
from smeg.edges.disk.state_files import BRIDGED, CURVE_KEY, DESCRIPTION, EXIT, IDENTITY_KEY, MESHES
from smeg.errors import LocalError, RemoteError, suppress_codes
from smeg.problems.daemon import DATABASE_DAMAGED
from smeg.util.replacing import replace

STAGING_FOLDER = ".restoring"
COMMITTED_FOLDER = ".restored"
_MESH_FOLDER = re.compile(r"[a-z0-9][a-z0-9.-]{0,79}")


class Restored(NamedTuple):
    meshes: tuple[str, ...]
    """The names of those that can run."""
    damaged: list[DamagedFile]


def write_archive(
    folder: Path, documents: DocumentTable, scratch: Path, expected_meshes: Iterable[str] = ()
) -> tuple[Path, list[DamagedFile]]:
    """Archive the state `folder` into a temporary file in `scratch`, which nobody else can read. Returns its path, and
    the damaged files. These are archived too, if they can be read, because they may still be repaired by hand.

    Only the holder of the folder's lock may call this. The next backup into `scratch` removes an archive that was left
    behind, and in the state folder so does the next start.
    """
    archive = scratch / "backup"
    with store_errors(f"copy the state in {folder} to {scratch}"):
        clear_archives(scratch)
        database = temporary_for(append_suffix(archive, ".db"))
        target = temporary_for(archive)
        try:
            with suppress_codes(DATABASE_DAMAGED.code):
                documents.copy(database)
            if not database.exists():
                documents.copy(database)  # The damaged database was replaced by an empty one, which the check notices.
            check = BackupCheck(folder, documents, expected_meshes)
            descriptor = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE_FILE)
            with open(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w") as tar:
                for name, content in sorted(_archived_files(folder, check).items()):
                    entry = tarfile.TarInfo(name)
                    entry.size = len(content)
                    entry.mode = PRIVATE_FILE
                    tar.addfile(entry, io.BytesIO(content))
                tar.add(database, DATABASE)
        except BaseException:
            with suppress(OSError):
                target.unlink()
            raise
        finally:
            with suppress(OSError):
                database.unlink()
    return target, list(check.damaged.values())


def _archived_files(folder: Path, check: BackupCheck) -> dict[str, bytes]:
    """Without the database, which is in use and has to be copied. The files that are left out are added to `check`."""
    contents = {}
    for path in folder.rglob("*"):
        name = str(path.relative_to(folder))
        file = state_files.find(name)
        if file is None or name == DATABASE or not _is_archived(name) or not path.is_file():
            continue
        if path.is_symlink():
            if file.is_opened_through_links:
                check.add(name, loader.invalid(path, file, "it is a link, which no backup follows"))
            continue
        try:
            contents[name] = path.read_bytes()
        except OSError as error:
            check.add(name, loader.unreadable(path, file, error))

    # 2.0.0 would refuse an archive with `bridged.json`.
    bridged, _ = load_bridged(folder)
    archived_meshes = {Path(name).parent.name for name in contents}
    return contents | {marker_path(mesh): b"" for mesh in bridged & archived_meshes}


def meshes_in(archive: bytes) -> set[str]:
    """The ids of the meshes. Raises `LocalError` (`backup-damaged`)."""
    folders = (Path(name).parent.name for name, _ in _files_in(archive))
    return set(filter(MESH_ID.fullmatch, folders))


def excepted_users_in(archive: bytes) -> tuple[int, ...]:
    """The ids of the users who bypass the exit node. Raises `LocalError` (`backup-damaged`)."""
    try:
        return parse_exit_override(dict(_files_in(archive))[EXIT.name]).exceptions.users
    except KeyError, ValueError:
        return ()  # The daemon reports a damaged file.


def refuse_meshes(folder: Path) -> None:
    """Raises `LocalError` (`has-meshes`) if a restore would have to move meshes away that are not dormant."""
    if any(not MeshFolder(path).is_dormant() for path in _mesh_folders(folder)):
        hint = (
            "if they are not needed, leave each with `smeg-cli leave-mesh` while smeg-node runs; or add --replace, "
            "which sets them aside; or give a configuration with another stateDir (--config)"
        )
        raise LocalError("has-meshes", f"there are already meshes in {folder}", hint)


def _mesh_folders(folder: Path) -> set[Path]:
    return {file.parent for file in (folder / MESHES).glob("*/*") if not is_folder_of_left_mesh(file.parent.name)}


def restore_archive(
    folder: Path,
    archive: bytes,
    make_room: Callable[[], object] | None = None,
    user_ids: Mapping[int, int] | None = None,
) -> Restored:
    """Restore an archive into a folder that has no meshes. Damaged files are restored as they are. The folders of
    meshes that this node has left stay, because they hold root or admin keys. If there are meshes, `make_room` is
    called after the unpacking, and has to move them away. `user_ids` maps the ids of the users who still bypass the
    exit node to their ids on this host.

    The caller must hold the folder's lock. Raises `LocalError`: `has-meshes`, `backup-damaged`, `store-failed`."""
    if make_room is None:
        refuse_meshes(folder)
        make_room = partial(set_aside, folder)  # For dormant meshes.
    staged = folder / STAGING_FOLDER
    with store_errors(f"restore the state in {folder}"):
        _remove_folder(staged)
        try:
            _unpack(archive, staged)
            with closing(DocumentTable(staged / DATABASE)) as documents:
                check = BackupCheck(staged, documents)
            damaged = [_moved(each, staged, folder) for each in check.damaged.values()]
            _mark_restored(staged, check)
            write_restored_name(staged, _node_name(check))
            for key in (IDENTITY_KEY, CURVE_KEY):
                # If the backup lacks a key, the one that this folder has now must not take its place.
                (staged / key.name).touch(PRIVATE_FILE)
            map_excepted_users(staged, user_ids or {})
            if _mesh_folders(folder):
                if damaged and not check.usable_meshes:
                    message = f"no mesh in the backup can run, so nothing was replaced: {damaged[0]['message']}"
                    raise LocalError("backup-damaged", message, "use another one")
                make_room()
            os.rename(staged, folder / COMMITTED_FOLDER)
        except BaseException:
            with suppress(OSError):
                _remove_folder(staged)
            raise
        sync_folder(folder)
    finish_restore(folder)
    return Restored(tuple(mesh.name for mesh in check.usable_meshes if mesh.dormancy is None), damaged)


def _moved(damaged: DamagedFile, old: Path, new: Path) -> DamagedFile:
    """The same, with the paths that its file has after a move."""
    message, hint = (text.replace(str(old), str(new)) for text in (damaged["message"], damaged["hint"]))
    return {**damaged, "message": message, "hint": hint}


def finish_restore(folder: Path) -> None:
    """Move restored files into the state folder, if there are any. Raises `LocalError` (`store-failed`)."""
    committed = folder / COMMITTED_FOLDER
    with store_errors(f"restore the state in {folder}"):
        _remove_folder(folder / STAGING_FOLDER)
        if not committed.is_dir():
            return
        ensure_private_folder(folder / MESHES)
        if (committed / DATABASE).exists():
            # This write-ahead log belongs to the old database.
            append_suffix(folder / DATABASE, "-wal").unlink(missing_ok=True)
        # The notices about lost memberships, such as evictions, concern the identity that is being replaced.
        clear_ended_meshes(folder)
        forget_machine(folder)
        (folder / BRIDGED.name).unlink(missing_ok=True)
        for path in committed.glob(f"{MESHES}/*"):
            os.replace(path, _unused_path(folder / MESHES / path.name))
        for path in [path for path in committed.iterdir() if path.is_file()]:
            os.replace(path, folder / path.name)
        sync_folder(folder / MESHES)
        sync_folder(folder)
        _remove_folder(committed)


def _is_archived(path: str) -> bool:
    file = state_files.find(path)
    mesh_folders = path.split("/")[1:-1]
    return file is not None and file.in_backup and all(map(_MESH_FOLDER.fullmatch, mesh_folders))


def _unused_path(path: Path) -> Path:
    """An unused variant of `path`. The state folder and the backup may both have a folder of a mesh that was left."""
    while path.is_dir() and any(path.iterdir()):
        path = append_suffix(path, "-restored")
    return path


def _unpack(archive: bytes, folder: Path) -> None:
    ensure_private_folder(folder)
    ensure_private_folder(folder / MESHES)
    for name, content in _files_in(archive):
        path = folder / name
        if path.parent != folder:
            ensure_private_folder(path.parent)
        write_file(path, content, PRIVATE_FILE)


def _files_in(archive: bytes) -> Iterator[tuple[str, bytes]]:
    try:
        # A backup of 2.0.0 consists of two archives, and zeros end the first.
        with tarfile.open(fileobj=io.BytesIO(archive), mode="r:", ignore_zeros=True) as tar:
            for member in tar:
                is_plain_file = member.isfile() and not member.issparse()
                content = tar.extractfile(member) if is_plain_file else None
                if content is None or not _is_archived(member.name):
                    raise LocalError("backup-damaged", "the backup contains unexpected files", "use another one")
                yield member.name, content.read()
    except tarfile.TarError as error:
        raise LocalError("backup-damaged", f"the backup cannot be unpacked: {error}", "use another one") from error


def _mark_restored(folder: Path, check: BackupCheck) -> None:
    """Mark each readable mesh as stale, and after a sound backup as backed up."""
    for stored in check.meshes:
        path = folder / MESHES / stored.id
        # Of two machines with one identity, the later restore wins. So the time grows even if the clock is behind.
        restored_at = max(int(time.time()), stored.restored + 1)
        restored = replace(stored, restored=restored_at, stale=True)
        write_file(path / DESCRIPTION.name, MeshFolder(path).describe(restored), PRIVATE_FILE)
        if not check.damaged:
            MeshFolder(path).write_marker(BACKED_UP)


def _node_name(check: BackupCheck) -> str:
    """The name in this node's records. Empty if there is none."""
    if check.node is None:
        return ""
    for stored in check.usable_meshes:
        own = replace(stored, documents=documents_mentioning(check.node, stored.documents))
        with suppress(ValueError, RemoteError):
            if record := load_persisted_state(own, check.node, Verifier()).record:
                return record.name
    return ""


def _remove_folder(folder: Path) -> None:
    if folder.is_dir():
        rmtree(folder)
