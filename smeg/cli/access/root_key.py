"""Implements `smeg-cli root`, which moves a mesh's root key between this node and an encrypted file or a code.

No control command returns the key. It is extracted from a backup, which only the daemon's user can read.
"""

import io
import sys
import tarfile
from base64 import b64decode
from contextlib import suppress
from pathlib import Path

import click
import orjson

from smeg.cli.access.recovery_code import ask_for_code
from smeg.cli.daemon import backups
from smeg.cli.parameters import FILE, mesh_argument
from smeg.cli.program import report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.admins import ADMIN_LIST, ROOT_EXPORTED, ROOT_FORGET, ROOT_USE
from smeg.documents.addresses import mesh_id
from smeg.documents.keys import Secret, node_key
from smeg.edges.disk.backup_encryption import seal
from smeg.edges.disk.state_files import DESCRIPTION, MESHES, ROOT_KEY
from smeg.edges.system.user_files import MIB, PRIVATE, new_file
from smeg.errors import LocalError


@click.group()
@shared_options
def root() -> None:
    """Move the root key, which appoints admins, to a safe place."""


@root.command("export")
@mesh_argument
@click.argument("file", type=FILE)
@backups.passphrase_option
@with_settings
def export_root(settings: CliSettings, mesh: str, file: Path, passphrase_file: str | None) -> None:
    """Save the root key of MESH in an encrypted file.

    Keep FILE away from this machine, then run `smeg-cli root forget`. If the key is not on this node, the command asks
    for the recovery code.
    """
    with new_file(file, PRIVATE) as write:
        admins = settings.ask(ADMIN_LIST({"mesh": mesh}))
        key = None if admins["root"] else _key_from_code(mesh, admins["mesh"], passphrase_file)
        passphrase = backups.read_passphrase(passphrase_file, confirm=True)
        key = key or read_root_key(settings, admins["mesh"])
        write(seal(orjson.dumps({"smegmesh": "root key", "mesh": admins["mesh"], "root": key}), passphrase))
    settings.ask(ROOT_EXPORTED({"mesh": mesh}))
    message = f"the root key of {mesh} is in {file}; keep it away from this machine"
    show_done(settings, {"file": str(file), "changed": True}, message)
    if admins["root"] and settings.machine_format is None:
        report("next", f"`smeg-cli root forget {mesh}` deletes the key here")


def _key_from_code(mesh: str, expected_id: str, passphrase_file: str | None) -> str:
    if passphrase_file == "-" and not sys.stdin.isatty():
        hint = "give its recovery code on standard input, and the passphrase in a file"
        raise LocalError("no-root-key", f"the root key of {mesh} is not on this node", hint)
    key = ask_for_code()
    if _mesh_of(key) != expected_id:
        raise LocalError("wrong-root", f"this is not the root key of {mesh}", "give the recovery code of that mesh")
    return key


def _mesh_of(key: str) -> str:
    """The id of the mesh with this root key, which is in base64."""
    return mesh_id(node_key(Secret(b64decode(key))))


def read_root_key(settings: CliSettings, mesh: str) -> str:
    """The root key in base64, by the mesh's id. Raises `LocalError` for a damaged one, which must not count as
    exported."""
    with backups.state_archive(settings, None) as (archive, _):
        return _extract_root_key(archive, mesh)


def _extract_root_key(archive: backups.StateArchive, mesh: str) -> str:
    name = f"{MESHES}/{mesh}/{ROOT_KEY.name}"
    for damaged in archive.damaged:
        # Only `mesh.json` shows that the key is the right one.
        if damaged["file"] in (name, f"{MESHES}/{mesh}/{DESCRIPTION.name}"):
            raise LocalError(damaged["code"], damaged["message"], damaged["hint"])
    with tarfile.open(fileobj=io.BytesIO(archive.content)) as tar:
        content = tar.extractfile(name) if name in tar.getnames() else None
        if content is None:
            raise LocalError("no-root-key", f"the state folder has no {name}", "put the file back")
        return content.read().decode().strip()


@root.command()
@mesh_argument
@with_settings
def forget(settings: CliSettings, mesh: str) -> None:
    """Delete the root key of MESH from this node.

    You must have saved the key with `smeg-cli root export` before. Admins can still invite and evict without it.
    """
    show_done(settings, settings.ask(ROOT_FORGET({"mesh": mesh})), f"the root key of {mesh} is not on this node")


@root.command()
@click.argument("file", type=FILE, required=False)
@backups.passphrase_option
@with_settings
def use(settings: CliSettings, file: Path | None, passphrase_file: str | None) -> None:
    """Import the root key from FILE, or from the recovery code.

    The node must be in the mesh. When you are done, run `smeg-cli root forget`.
    """
    if file is not None:
        ciphertext = backups.read_encrypted(file, "root export", max_bytes=MIB)
        mesh, key = _parse_root_file(backups.decrypt_with_passphrase(ciphertext, passphrase_file).content, file)
    elif passphrase_file is not None:
        raise click.UsageError("--passphrase-file needs FILE")
    else:
        key = ask_for_code()
        mesh = _mesh_of(key)
    result = settings.ask(ROOT_USE({"mesh": mesh, "root": key}))
    settings.ask(ROOT_EXPORTED({"mesh": mesh}))  # The user has a copy of the key, so `root forget` may delete it.
    show_done(settings, result, f"the root key of {result['mesh']} is on this node")
    if settings.machine_format is None:
        report("next", f"when you are done: `smeg-cli root forget {result['mesh']}`")


def _parse_root_file(content: bytes, file: Path) -> tuple[str, str]:
    with suppress(ValueError):
        match orjson.loads(content):
            case {"smegmesh": "root key", "mesh": str(mesh), "root": str(key)}:
                return mesh, key
    raise LocalError("wrong-root", f"there is no root key in {file}", "give a file from `smeg-cli root export`")
