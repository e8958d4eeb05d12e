"""Implements `smeg-cli backup` and `restore`, which save the state and the settings to one encrypted file and back.

A running daemon creates the archive itself, so that it is consistent. Otherwise the state folder is read directly.
`saved_settings.py` handles everything outside that folder.
`as_owner` runs a function as the daemon's user if that user owns the folder. Its `result` is the return type.
"""

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import click

from smeg.cli.daemon.saved_settings import (
    decode_settings,
    merge_config,
    restore_other_settings,
    save_settings,
    write_merged_config,
)
from smeg.cli.parameters import FILE, config_option
from smeg.cli.program import UNHEALTHY, report, report_with_hint, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.configuring import config_from_text, load_config
from smeg.client.portable_settings import Origin
from smeg.commands.node import BACKUP, BACKUP_WRITTEN, DamagedFile
from smeg.documents.keys import Secret
from smeg.edges.disk.backup import excepted_users_in, refuse_meshes, restore_archive
from smeg.edges.disk.backup_encryption import Unsealed, check_header, check_integrity, seal, unseal_all
from smeg.edges.disk.copied_state import set_aside
from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.disk.lock import StateLock
from smeg.edges.disk.state_files import IDENTITY_KEY, MESHES
from smeg.edges.disk.store import Store
from smeg.edges.disk.symlinks import refuse_links
from smeg.edges.system.daemon_user import User, as_owner, as_user
from smeg.edges.system.listeners import listener_at
from smeg.edges.system.user_files import MIB, PRIVATE, new_file, read_limited
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.errors import LocalError
from smeg.util.text_decoding import decode

_MAX_BACKUP_BYTES = 512 * MIB
_MAX_PASSPHRASE_BYTES = 4096
_MAX_PASSPHRASE_PROMPTS = 3
_TMPFS = "/dev/shm"

passphrase_option = click.option(
    "--passphrase-file", metavar="FILE",
    help="Read the passphrase from FILE, or from standard input (-), instead of asking.",
)  # fmt: skip


class StateArchive(NamedTuple):
    content: bytes
    """A tar archive."""
    unbacked_meshes: list[str]
    """The ids of the meshes whose keys had no backup until now."""
    damaged: list[DamagedFile]


class _Restored(NamedTuple):
    meshes: tuple[str, ...]
    damaged: list[DamagedFile]
    old_state: str | None  # The folder to which `--replace` has moved it.


@click.command()
@click.argument("file", type=FILE)
@passphrase_option
@config_option
@with_settings
def backup(settings: CliSettings, file: Path, passphrase_file: str | None, config_file: Path | None) -> int:
    """Save the keys, meshes and settings of this node in an encrypted file.

    smeg-node can keep running. Keep FILE on another machine. `smeg-cli restore FILE` restores the backup.

    If a file of this node is damaged, the backup has the rest, and the exit status is 3.
    """
    with new_file(file, PRIVATE) as write:
        passphrase = read_passphrase(passphrase_file, confirm=True)
        with state_archive(settings, config_file) as (archive, confirm_written):
            saved = save_settings(config_file, archive.content)
            write(seal(archive.content, passphrase, saved.encode()))
            if not archive.damaged:
                with suppress(LocalError):
                    # If this fails the backup is still complete, but `status` keeps asking for one.
                    confirm_written()
    settings.show({"file": str(file), "damaged": archive.damaged, "changed": True}, _show_backup)
    if saved.configuration is None and settings.machine_format is None:
        report("note", "there is no configuration file at the default path; if smeg-node uses one, add --config")
    return UNHEALTHY if archive.damaged else 0


def _show_backup(result: Mapping[str, Any]) -> None:
    for damaged in result["damaged"]:
        report_with_hint("problem", damaged)
    if result["damaged"]:
        report("warning", f"the backup in {result['file']} has damaged files; keep your earlier backups")
    else:
        report("done", f"the backup is in {result['file']}; keep it on another machine")


@click.command()
@click.argument("file", type=FILE)
@click.option("--replace", is_flag=True, help="Move this node's current keys and meshes aside first.")
@passphrase_option
@config_option
@with_settings
def restore(
    settings: CliSettings, file: Path, replace: bool, passphrase_file: str | None, config_file: Path | None
) -> int:
    """Restore the keys, meshes and settings from a backup.

    Stop smeg-node first. Without --replace, its state folder must not contain a mesh. This machine takes over the
    identity in the backup, so the original machine must no longer run smeg-node.

    Existing settings stay. Hooks, and paths and addresses that this machine lacks, come back commented out.

    If a file in the backup is damaged, the rest is restored, and the exit status is 3.
    """
    ciphertext = read_encrypted(file, "backup", _MAX_BACKUP_BYTES)
    folder = load_config(config_file).state_dir
    # Probe the lock, so that a running daemon is reported before the user types the passphrase.
    as_owner(folder, lambda: _lock(folder).close(), result=object)
    archive, supplement = decrypt_with_passphrase(ciphertext, passphrase_file)
    saved = decode_settings(supplement)
    config = merge_config(config_file, saved, archive)
    folder = config_from_text(config.path, config.merged.text).state_dir
    user_ids, dropped_users = _map_users(excepted_users_in(archive), saved.origin)

    if not replace:
        as_owner(folder, lambda: refuse_meshes(folder), result=object)
    # The configuration comes first, so that a failure never leaves meshes without guards such as the kill switch.
    write_merged_config(config, saved)
    names, damaged, old_state = as_owner(folder, lambda: _restore(folder, archive, replace, user_ids), _Restored)
    not_restored = [f"{user} no longer bypasses the exit node: {reason}" for user, reason in dropped_users.items()]
    not_restored += restore_other_settings(saved, config.path.parent, folder)
    result = {
        "meshes": list(names),
        "damaged": damaged,
        "folder": str(folder),
        "set_aside": old_state,
        "dropped_exceptions": list(dropped_users),
        "configuration": str(config.path),
        "differing_keys": config.merged.differing,
        "commented_out": config.merged.commented_out,
        "not_restored": not_restored,
        "changed": True,
    }
    settings.show(result, _show_restored)
    return UNHEALTHY if damaged else 0


def _map_users(excepted: tuple[int, ...], origin: Origin) -> tuple[dict[int, int], dict[str, str]]:
    """The id that each excepted user has on this host, and for those without one the reason."""
    new_ids = {}
    dropped = {}
    for user in excepted:
        try:
            new_ids[user] = origin.excepted_id(user)
        except ValueError as error:
            dropped[origin.user_text(user)] = str(error)
    return new_ids, dropped


def _restore(folder: Path, archive: bytes, replace: bool, user_ids: Mapping[int, int]) -> _Restored:
    """Unpack a backup."""
    moved: list[Path] = []  # `restore_archive` calls the lambda only if there are meshes to move.
    with closing(_lock(folder)):
        if not replace:
            refuse_meshes(folder)
        names, damaged = restore_archive(folder, archive, lambda: moved.append(set_aside(folder)), user_ids)
    return _Restored(names, damaged, str(moved[0]) if moved else None)


def _lock(folder: Path) -> StateLock:
    ensure_private_folder(folder)
    refuse_links(folder)
    try:
        return StateLock(folder)
    except LocalError as error:
        if error.problem.code != "already-running":
            raise
        hint = "stop it with `smeg-cli down` or `smeg-cli service remove`, then run this again"
        raise LocalError(error.problem.code, error.problem.message, hint) from None


def _show_restored(result: Mapping[str, Any]) -> None:
    meshes = ", ".join(result["meshes"]) or "none"
    for damaged in result["damaged"]:
        report_with_hint("problem", damaged)
    if result["damaged"]:
        report("warning", f"the backup has damaged files, and was restored to {result['folder']}; meshes: {meshes}")
    else:
        report("done", f"restored to {result['folder']}; meshes: {meshes}")
    if result["set_aside"]:
        report("note", f"the previous keys and meshes are in {result['set_aside']}")
        lost = "rules, tags, DNS records, token cancellations and evictions"
        report("warning", f"{lost} from after the backup are lost, unless another member has them")
    if differing := ", ".join(result["differing_keys"]):
        report("warning", f"{result['configuration']} keeps its own values, which differ from the backup: {differing}")
    for key, reason in result["commented_out"].items():
        report("warning", f"{key} is commented out in {result['configuration']}: {reason}")
    for sentence in result["not_restored"]:
        report("warning", sentence)
    option = "" if os.geteuid() == 0 or has_own_daemon() else " --userspace"
    report("hint", f"start smeg-node with `smeg-cli up{option}`")


@contextmanager
def state_archive(
    settings: CliSettings, config_file: Path | None
) -> Iterator[tuple[StateArchive, Callable[[], object]]]:
    """Yield the state, and a function to call once a sound backup has been written."""
    try:
        if config_file is not None and settings.socket is None:
            settings = CliSettings(socket=load_config(config_file).control_socket, timeout=settings.timeout)
        response = settings.ask(BACKUP({}))
    except LocalError as error:
        if error.problem.code not in ("daemon-not-running", "down"):
            raise
    else:
        # A compromised daemon could name any file on this host, so open it with the daemon's own privileges.
        content = as_user(_user_of_daemon(settings), lambda: _read_and_remove(Path(response["archive"])), result=bytes)
        archive = StateArchive(content, response["meshes"], response["damaged"])
        yield archive, lambda: settings.ask(BACKUP_WRITTEN({"meshes": archive.unbacked_meshes}))
        return
    folder = load_config(config_file).state_dir
    archive = as_owner(folder, lambda: _archive_without_daemon(folder), result=StateArchive)
    yield archive, lambda: as_owner(folder, lambda: _mark_backed_up(folder, archive.unbacked_meshes), result=object)


def _user_of_daemon(settings: CliSettings) -> User:
    try:
        return listener_at(settings.control_socket).user
    except OSError as error:
        raise LocalError("control-failed", f"cannot reach smeg-node again: {error.strerror}", "try again") from None


def _read_and_remove(archive: Path) -> bytes:
    try:
        return read_limited(archive, _MAX_BACKUP_BYTES)
    except OSError as error:
        raise LocalError("no-permission", f"cannot read {archive}: {error.strerror}", "run this as root") from None
    finally:
        with suppress(OSError):
            archive.unlink()


def _archive_without_daemon(folder: Path) -> StateArchive:
    """Archive an unused state folder."""
    if not (folder / IDENTITY_KEY.name).exists() and not any(folder.glob(f"{MESHES}/*")):
        hint = "give the configuration file of smeg-node with --config, or run this as root"
        raise LocalError("no-state", f"there is no state of smeg-node in {folder}", hint)
    # The usual temporary folder is often on the same disk as the state, which may be full.
    spare_parent = _TMPFS if os.access(_TMPFS, os.W_OK) else None
    with closing(Store(folder, os.urandom)) as store, TemporaryDirectory(prefix="smeg-", dir=spare_parent) as spare:
        archive, damaged = store.take_backup(Path(spare))
        return StateArchive(_read_and_remove(archive), sorted(store.unbacked_meshes()), damaged)


def _mark_backed_up(folder: Path, meshes: Sequence[str]) -> None:
    with closing(Store(folder, os.urandom)) as store:
        store.mark_backed_up(meshes)


def read_encrypted(file: Path, command: str, max_bytes: int) -> bytes:
    """The contents of an encrypted file that `smeg-cli COMMAND` has written. Raises `LocalError`."""
    hint = f"give a file from `smeg-cli {command}`"
    try:
        ciphertext = read_limited(file, max_bytes, check_header)
    except OSError as error:
        message = f"cannot read {file}: {error.strerror}"
        raise LocalError("file-failed", message, hint) from None
    except LocalError as error:
        if error.problem.code != "not-a-backup":
            raise
        raise LocalError("not-a-backup", error.problem.message, hint) from None
    check_integrity(ciphertext)  # Reject a damaged file before the passphrase is asked for.
    return ciphertext


def decrypt_with_passphrase(ciphertext: bytes, passphrase_file: str | None) -> Unsealed:
    """Decrypt a file's contents, and prompt again after a wrong passphrase. Raises `LocalError`."""
    retries = _MAX_PASSPHRASE_PROMPTS - 1 if passphrase_file is None else 0
    for _ in range(retries):
        try:
            return unseal_all(ciphertext, read_passphrase(passphrase_file, confirm=False))
        except LocalError as error:
            if error.problem.code != "wrong-passphrase":
                raise
            report("error", error.problem.message)
    return unseal_all(ciphertext, read_passphrase(passphrase_file, confirm=False))


def read_passphrase(passphrase_file: str | None, confirm: bool) -> Secret:
    """Read the passphrase from a file, or ask for it. It is never an argument, which every user could see."""
    if passphrase_file is None:
        if not sys.stdin.isatty():
            raise click.UsageError("no passphrase: use --passphrase-file FILE, or - for standard input")
        typed = click.prompt("Passphrase", hide_input=True, confirmation_prompt=confirm, err=True)
        return Secret(str(typed).encode("utf-8", "surrogateescape"))
    try:
        data = read_limited(passphrase_file, _MAX_PASSPHRASE_BYTES)
    except OSError as error:
        message = f"cannot read a passphrase from {passphrase_file}: {error.strerror}"
        raise LocalError("passphrase-unreadable", message, "check the path after --passphrase-file") from None
    line = decode(data).rstrip("\r\n")
    if not line:
        message = f"the passphrase in {passphrase_file} is empty"
        raise LocalError("passphrase-unreadable", message, "give one line of text")
    return Secret(line.encode("utf-8", "surrogateescape"))
