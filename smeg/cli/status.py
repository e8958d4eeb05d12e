"""`smeg-cli status`, `metrics` and `reload`: the commands that are about the daemon as a whole.

The daemon finds the problems and notes of `status` in `smeg/answers/problems.py` and `smeg/answers/notes.py`.
"""

from __future__ import annotations

import click

from smeg.cli.members import relay_names
from smeg.cli.parameters import MESH
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.cli.tables import (
    Cell,
    cell_text,
    duration_text,
    labelled_fields,
    print_labelled,
    short_id,
    show_fields,
    show_rows,
)
from smeg.commands.meshes import MeshRow
from smeg.commands.node import METRICS, RELOAD, STATUS, DnsStatus, GossipStatus, Reloaded, Status
from smeg.errors import LocalError


@click.command()
@click.argument("mesh", type=MESH, required=False)
@with_settings
def status(settings: CliSettings, mesh: str | None) -> int:
    """Show whether smeg-node and its meshes are healthy.

    The exit status is 3 if there is a problem. Notes do not count as problems.
    """
    try:
        result = settings.ask(STATUS({"mesh": mesh}))
    except LocalError as error:
        if error.problem.code in (*DAEMON_ABSENT, "down"):
            # This module loads pyroute2, which takes longer than everything else in this command.
            from smeg.cli.exit_without_daemon import warn_if_blocked

            warn_if_blocked()
        raise
    if settings.machine_format is not None and result.get("problems"):
        # Only an unhealthy node needs the catalogue of problems.
        from smeg.steps.overlooked import set_overlooked_apart

        result = set_overlooked_apart(result)
    settings.show(result, show_status)
    return 0 if result.get("healthy") is True else UNHEALTHY


def show_status(result: Status) -> None:
    healthy = "healthy" if result.get("healthy") is True else "not healthy"
    fields = [("state", healthy), *labelled_fields(result, "name", "node", "version")]
    fields.append(("uptime", duration_text(result.get("uptime"))))
    if gossip := result.get("gossip"):
        fields.append(("gossip", _gossip_text(gossip)))
    if dns := result.get("names"):
        fields.append(("names", _dns_text(dns)))
    fields += [("role", _role_text(row)) for row in result.get("meshes", []) if row.get("role_reason")]
    show_fields(fields)
    problems, notes = result.get("problems", []), result.get("notes", [])
    for found, label, colour in ((problems, "problem", "red"), (notes, "note", "yellow")):
        for problem in found:
            print_labelled(label, cell_text(problem, "message"), colour)
            if problem.get("hint"):
                print_labelled("hint".rjust(len(label)), cell_text(problem, "hint"), "cyan")
    if rows := result.get("meshes", []):
        click.echo()
        columns: dict[str, Cell[MeshRow]] = {
            "NAME": "name",
            "ID": lambda row: short_id(row, "id"),
            "INTERFACE": "interface",
            "ADDRESS": "address",
            "MEMBERS": "members",
            "ALIVE": "alive",
            "STATE": "state",
        }
        if any(row.get("via") for row in rows):
            columns["VIA"] = relay_names
        show_rows(rows, columns, ("ID", "INTERFACE"))
    failing = [row for row in result.get("actors", []) if row.get("state") != "running" or row.get("last_error")]
    if failing:
        click.echo()
        show_rows(failing, {"NAME": "name", "STATE": "state", "RESTARTS": "restarts", "LAST ERROR": "last_error"})


def _role_text(mesh: MeshRow) -> str:
    """The role of this node in a mesh, and the reason for it."""
    return f"{cell_text(mesh, 'role')} in {cell_text(mesh, 'name')}: {cell_text(mesh, 'role_reason')}"


def _gossip_text(gossip: GossipStatus) -> str:
    """The port and the number of connections. Dropped messages are only in the metrics, because most of them do not
    indicate a problem."""
    count = cell_text(gossip, "connections")
    noun = "connection" if count == "1" else "connections"
    return f"port {cell_text(gossip, 'port')}, {count} {noun}"


def _dns_text(names: DnsStatus) -> str:
    at = cell_text(names, "served") if names.get("served") else "no address"
    parts = f"at {at}, {cell_text(names, 'queries')} queries"
    return f"{parts}, {names['dropped']} dropped" if names.get("dropped") else parts


@click.command()
@with_settings
def metrics(settings: CliSettings) -> None:
    """Print the metrics of smeg-node in the format of Prometheus.

    `smeg-cli manual metrics` explains each metric.
    """
    settings.show(settings.ask(METRICS({})), lambda result: click.echo(str(result.get("text", "")), nl=False))


@click.command()
@with_settings
def reload(settings: CliSettings) -> None:
    """Apply a changed configuration without dropping tunnels.

    The command lists what changed, and which settings need a restart of smeg-node. If the file has a mistake, nothing
    changes.
    """
    settings.show(settings.ask(RELOAD({})), _show_reloaded)


def _show_reloaded(result: Reloaded) -> None:
    changed, restart = " ".join(result.get("changed", ())), " ".join(result.get("restart", ()))
    report("done", f"changed: {changed}" if changed else "nothing has changed")
    if restart:
        report("hint", f"run `smeg-cli service restart` to apply {restart}")
