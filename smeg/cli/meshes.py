"""`smeg-cli list-meshes` and `leave-mesh`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from smeg.cli.losses import warn_of_losses, yes_option
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import (
    Cell,
    Row,
    cell_text,
    labelled_fields,
    object_of,
    rows_of,
    short_id,
    show_fields,
    show_rows,
)


@click.command("list-meshes")
@with_settings
def list_meshes(settings: CliSettings) -> None:
    """List the meshes that this node is in."""
    settings.show(settings.ask("list-meshes", {}), show_meshes)


def show_meshes(result: Row) -> None:
    columns: dict[str, Cell] = {
        "NAME": "name",
        "ID": lambda row: short_id(row, "id"),
        "INTERFACE": "interface",
        "MEMBERS": "members",
        "ALIVE": "alive",
        "LEADER": lambda row: str(row.get("leader_name") or short_id(row, "leader")),
        "STATE": "state",
    }
    show_rows(rows_of(result, "meshes"), columns, ("LEADER", "ID"))


@click.command("leave-mesh")
@mesh_argument
@yes_option
@with_settings
def leave_mesh(settings: CliSettings, mesh: str, yes: bool) -> None:
    """Leave MESH and remove its interface from this node.

    The other members are informed, and the keys of this node are deleted. But if this node has the root key or an admin
    key of the mesh, that key stays on disk, and the command prints where.
    """
    warn_of_losses(settings, mesh, None, yes)
    settings.show(settings.ask("leave-mesh", {"mesh": mesh}), lambda result: _show_left(mesh, result))


def _show_left(mesh: str, result: Mapping[str, Any]) -> None:
    report("done", f"left {mesh}")
    if result.get("keys"):
        report("keys", f"its root and admin keys are still in {result['keys']}; anyone with them controls the mesh")


def show_membership(result: Row) -> None:
    """Print the mesh that this node has just created or joined."""
    mesh = object_of(result, "mesh")
    show_fields(
        [*((name, cell_text(mesh, name)) for name in ("name", "id")), *labelled_fields(result, "address", "interface")]
    )
