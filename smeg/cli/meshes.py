"""`smeg-cli list-meshes` and `leave-mesh`."""

from __future__ import annotations

import click

from smeg.cli.losses import warn_of_losses, yes_option
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import Cell, Row, cell_text, labelled_fields, short_id, show_fields, show_rows
from smeg.commands.meshes import LEAVE_MESH, LIST_MESHES, LeftMesh, MadeMesh, MeshList, MeshRow


@click.command("list-meshes")
@with_settings
def list_meshes(settings: CliSettings) -> None:
    """List the meshes that this node is in."""
    settings.show(settings.ask(LIST_MESHES({})), show_meshes)


def show_meshes(result: MeshList) -> None:
    columns: dict[str, Cell[MeshRow]] = {
        "NAME": "name",
        "ID": lambda row: short_id(row, "id"),
        "INTERFACE": "interface",
        "MEMBERS": "members",
        "ALIVE": "alive",
        "LEADER": lambda row: str(row.get("leader_name") or short_id(row, "leader")),
        "STATE": "state",
    }
    show_rows(result.get("meshes", []), columns, ("LEADER", "ID"))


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
    settings.show(settings.ask(LEAVE_MESH({"mesh": mesh})), lambda result: _show_left(mesh, result))


def _show_left(mesh: str, result: LeftMesh) -> None:
    report("done", f"left {mesh}")
    if result.get("keys"):
        report("keys", f"its root and admin keys are still in {result['keys']}; anyone with them controls the mesh")


def show_membership(result: MadeMesh) -> None:
    """Print the mesh that this node has just created or joined."""
    mesh: Row = result.get("mesh", {})
    show_fields(
        [*((name, cell_text(mesh, name)) for name in ("name", "id")), *labelled_fields(result, "address", "interface")]
    )
