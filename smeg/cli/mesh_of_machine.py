"""Finds the mesh that a command is about from the machines that it names, if this node is in several meshes.

Members choose their own names. So commands that admit or ban a machine, or that change the admins, never use this.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import click

from smeg.cli.parameters import mesh_argument, mesh_labels, only_mesh_of
from smeg.cli.program import report
from smeg.cli.settings import CliSettings, DaemonClient
from smeg.commands.members import IDENTIFY
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.values import MIN_ID_PREFIX
from smeg.errors import LocalError


def mesh_of_machine[F: Callable[..., Any]](*parameters: str) -> Callable[[F], F]:
    """Like `mesh_argument`, but MESH defaults to the mesh of the machines in the command's `parameters`."""

    def default(settings: CliSettings, values: Mapping[str, Any]) -> str:
        machines: list[str] = []
        for value in filter(None, (values[name] for name in parameters)):
            machines += [value] if isinstance(value, str) else value
        return mesh_with(settings, machines)

    return lambda command: mesh_argument(command, default)


def mesh_with(settings: CliSettings, machines: Sequence[str], daemon: DaemonClient | None = None) -> str:
    """This node's only mesh, or else the only one that has all these members or devices, which is printed.

    `daemon` replaces `settings` as the connection. Raises `UsageError`, `LocalError`.
    """
    daemon = daemon or settings
    meshes = daemon.ask(LIST_MESHES({}))["meshes"]
    if len(meshes) < 2 or not machines:
        settings.has_one_mesh = len(meshes) == 1
        return only_mesh_of(daemon, meshes)

    labels = mesh_labels(meshes)
    found = [label for label in labels if all(_has(daemon, label, machine) for machine in machines)]
    named = " and ".join(machines)
    if not found:
        raise click.UsageError(f"no mesh of this node has {named}; choose one of {', '.join(sorted(labels))}")
    if len(found) > 1:
        raise click.UsageError(f"{len(found)} meshes have {named}; choose one of {', '.join(sorted(found))}")
    settings.mesh = found[0]
    report("mesh", f"{found[0]}, the only one that has {named}")
    return found[0]


def _has(daemon: DaemonClient, mesh: str, machine: str) -> bool:
    """Raises `LocalError` if the mesh cannot tell, because then another mesh is not known to be the only one."""
    has_port = machine.count(":") == 1
    text = machine.partition(":")[0] if has_port else machine
    try:
        by_prefix = daemon.ask(IDENTIFY({"mesh": mesh, "node": text, "devices": True}))["by_prefix"]
    except LocalError as error:
        if error.problem.code not in ("unknown-node", "ambiguous-node"):
            raise
        return error.problem.code == "ambiguous-node"
    # A short name begins some id by chance.
    return by_prefix is None or len(text) >= MIN_ID_PREFIX
