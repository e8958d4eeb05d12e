"""`smeg-cli admin` and `root`: manages the admins of a mesh, and the root key, which appoints them.

The root key leaves the daemon only as a part of a backup, which only the daemon's user can read.
"""

from __future__ import annotations

import io
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click
import orjson

from smeg.cli.backups import decrypted, passphrase_option, read_encrypted, read_passphrase, state_archive
from smeg.cli.files import PRIVATE, new_file
from smeg.cli.parameters import FILE, NODE, duration, mesh_argument
from smeg.cli.program import report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import ID_SHOWN, Cell, local_time, rows_of, show_rows
from smeg.errors import LocalError


@click.group()
@shared_options
def admin() -> None:
    """List, add or remove admins, who can invite and evict."""


@admin.command("list")
@mesh_argument
@with_settings
def list_(settings: CliSettings, mesh: str) -> None:
    """List the admins of MESH."""
    settings.show(settings.ask("admin-list", {"mesh": mesh}), _show_admins)


def _show_admins(result: Mapping[str, Any]) -> None:
    columns: dict[str, Cell] = {
        "ADMIN": lambda row: (
            str(row.get("name") or "(no member)") + (" (this node)" if row.get("self") is True else "")
        ),
        "KEY": lambda row: str(row.get("key"))[:ID_SHOWN],
        "SINCE": lambda row: local_time(row.get("since")),
        "EXPIRES": lambda row: local_time(row.get("expires")),
    }
    show_rows(rows_of(result, "admins"), columns)
    if result.get("root") is True:
        report(
            "hint", "the root key is on this node; `smeg-cli root export FILE` and `root forget` put it in a safe place"
        )


@admin.command()
@mesh_argument
@click.argument("node", type=NODE)
@with_settings
def add(settings: CliSettings, mesh: str, node: str) -> None:
    """Make NODE an admin of MESH, with a key of its own.

    This needs the root key, which is where MESH was created. On another node, run `smeg-cli root use FILE` first.
    """
    result = settings.ask("admin-add", {"mesh": mesh, "node": node})
    show_done(settings, result, f"{node} is an admin of {mesh}")


@admin.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option(
    "--undo",
    type=duration,
    metavar="TIME",
    help="Also undo what it did in the last TIME, such as 2h, and remove the nodes that it invited.",
)
@with_settings
def remove(settings: CliSettings, mesh: str, node: str, undo: int | None) -> None:
    """Take the rights of an admin away from NODE.

    It stays a member; `smeg-cli evict` ends that, too. Nothing that it signs from now on counts, and its unused tokens
    stop working. NODE can also be a key that `admin list` shows.
    """
    result = settings.ask("admin-remove", {"mesh": mesh, "node": node, **({"undo": undo} if undo else {})})
    show_done(settings, result, f"{node} is no longer an admin of {mesh}")


@click.group()
@shared_options
def root() -> None:
    """Move the root key, which makes admins, to a safe place."""


@root.command("export")
@mesh_argument
@click.argument("file", type=FILE)
@passphrase_option
@with_settings
def export_root(settings: CliSettings, mesh: str, file: Path, passphrase_file: str | None) -> None:
    """Save the root key of MESH in an encrypted file.

    Keep FILE away from this machine, then run `smeg-cli root forget`.
    """
    with new_file(file, PRIVATE) as write:
        admins = settings.ask("admin-list", {"mesh": mesh})
        if admins.get("root") is not True:
            hint = "run this where the mesh was created"
            raise LocalError("no-root-key", f"the root key of {mesh} is not on this node", hint)
        secret = read_passphrase(passphrase_file, confirm=True)
        # Slow to import.
        from smeg.edges.disk.sealed import seal

        with state_archive(settings, None) as (archive, _):
            key = _root_key_in(archive, str(admins.get("mesh")))
        write(seal(orjson.dumps({"smegmesh": "root key", "mesh": admins.get("mesh"), "root": key}), secret))
    settings.ask("root-exported", {"mesh": mesh})
    settings.show({"file": str(file)}, lambda _: _show_exported(mesh, file))


def _show_exported(mesh: str, file: Path) -> None:
    report("done", f"the root key of {mesh} is in {file}; keep it away from this machine")
    report("next", f"`smeg-cli root forget {mesh}` deletes the key here")


def _root_key_in(archive: bytes, mesh: str) -> str:
    """The root key of a mesh in base64, from a backup of this node."""
    # Slow to import.
    import tarfile

    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        content = tar.extractfile(f"meshes/{mesh}/root.key")
        assert content is not None, "a key is a file"
        return content.read().decode().strip()


@root.command()
@mesh_argument
@with_settings
def forget(settings: CliSettings, mesh: str) -> None:
    """Delete the root key of MESH from this node.

    It must have been exported. Admins can still invite and evict; only `admin add` needs the root key.
    """
    show_done(settings, settings.ask("root-forget", {"mesh": mesh}), f"the root key of {mesh} is not on this node")


@root.command()
@click.argument("file", type=FILE)
@passphrase_option
@with_settings
def use(settings: CliSettings, file: Path, passphrase_file: str | None) -> None:
    """Bring the root key in FILE to this node.

    The node must be in the mesh. When you are done, run `smeg-cli root forget`.
    """
    sealed = read_encrypted(file, "root export")
    mesh, key = _parse_root_file(decrypted(sealed, passphrase_file), file)
    result = settings.ask("root-use", {"mesh": mesh, "root": key})
    settings.ask("root-exported", {"mesh": mesh})
    settings.show(result, lambda _: _show_used(str(result.get("mesh"))))


def _parse_root_file(content: bytes, file: Path) -> tuple[str, str]:
    try:
        match orjson.loads(content):
            case {"smegmesh": "root key", "mesh": str(mesh), "root": str(key)}:
                return mesh, key
    except ValueError:
        pass
    raise LocalError("wrong-root", f"there is no root key in {file}", "give a file from `smeg-cli root export`")


def _show_used(mesh: str) -> None:
    report("done", f"the root key of {mesh} is on this node")
    report("next", f"when you are done: `smeg-cli root forget {mesh}`")
