"""Implements `smeg-cli root`, which moves a mesh's root key between this node and an encrypted file.

No control command returns the key. `root export` extracts it from a backup, which only the daemon's user can read.
"""

import io
import tarfile
from contextlib import suppress
from pathlib import Path

import click
import orjson

from smeg.cli.daemon import backups
from smeg.cli.parameters import FILE, mesh_argument
from smeg.cli.program import report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.admins import ADMIN_LIST, ROOT_EXPORTED, ROOT_FORGET, ROOT_USE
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

    Keep FILE away from this machine, then run `smeg-cli root forget`.
    """
    with new_file(file, PRIVATE) as write:
        admins = settings.ask(ADMIN_LIST({"mesh": mesh}))
        if not admins["root"]:
            hint = "run this on the machine that created the mesh"
            raise LocalError("no-root-key", f"the root key of {mesh} is not on this node", hint)
        passphrase = backups.read_passphrase(passphrase_file, confirm=True)
        with backups.state_archive(settings, None) as (archive, _):
            key = _extract_root_key(archive, str(admins["mesh"]))
        write(seal(orjson.dumps({"smegmesh": "root key", "mesh": admins["mesh"], "root": key}), passphrase))
    settings.ask(ROOT_EXPORTED({"mesh": mesh}))
    message = f"the root key of {mesh} is in {file}; keep it away from this machine"
    show_done(settings, {"file": str(file), "changed": True}, message)
    if settings.machine_format is None:
        report("next", f"`smeg-cli root forget {mesh}` deletes the key here")


def _extract_root_key(archive: backups.StateArchive, mesh: str) -> str:
    """The root key in base64. Raises `LocalError` for a damaged one, which must not count as exported."""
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

    You must have saved the key with `smeg-cli root export` before. Admins can still invite and evict; only `admin add`
    needs the root key.
    """
    show_done(settings, settings.ask(ROOT_FORGET({"mesh": mesh})), f"the root key of {mesh} is not on this node")


@root.command()
@click.argument("file", type=FILE)
@backups.passphrase_option
@with_settings
def use(settings: CliSettings, file: Path, passphrase_file: str | None) -> None:
    """Import the root key from FILE.

    The node must be in the mesh. When you are done, run `smeg-cli root forget`.
    """
    ciphertext = backups.read_encrypted(file, "root export", max_bytes=MIB)
    mesh, key = _parse_root_file(backups.decrypt_with_passphrase(ciphertext, passphrase_file).content, file)
    result = settings.ask(ROOT_USE({"mesh": mesh, "root": key}))
    settings.ask(ROOT_EXPORTED({"mesh": mesh}))  # The file is a copy of the key, so `root forget` may delete it.
    show_done(settings, result, f"the root key of {result['mesh']} is on this node")
    if settings.machine_format is None:
        report("next", f"when you are done: `smeg-cli root forget {result['mesh']}`")


def _parse_root_file(content: bytes, file: Path) -> tuple[str, str]:
    with suppress(ValueError):
        match orjson.loads(content):
            case {"smegmesh": "root key", "mesh": str(mesh), "root": str(key)}:
                return mesh, key
    raise LocalError("wrong-root", f"there is no root key in {file}", "give a file from `smeg-cli root export`")
