"""`smeg-cli status`, `metrics` and `reload`: the commands that are about the daemon as a whole.

The daemon finds the problems and notes of `status` in `smeg/answers/problems.py` and `smeg/answers/notes.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from smeg.cli.members import relay_names
from smeg.cli.parameters import MESH
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.cli.tables import (
    Cell,
    Row,
    cell_text,
    duration_text,
    labelled_fields,
    object_of,
    print_labelled,
    rows_of,
    short_id,
    show_fields,
    show_rows,
)
from smeg.errors import LocalError


@click.command()
@click.argument("mesh", type=MESH, required=False)
@with_settings
def status(settings: CliSettings, mesh: str | None) -> int:
    """Show whether smeg-node and its meshes are healthy.

    The exit status is 3 if they are not.
    """
    try:
        result = settings.ask("status", {"mesh": mesh})
    except LocalError as error:
        if error.problem.code in DAEMON_ABSENT:
            # This module loads pyroute2, which takes longer than everything else in this command.
            from smeg.cli.exit_without_daemon import warn_if_blocked

            warn_if_blocked()
        raise
    settings.show(result, show_status)
    return 0 if result.get("healthy") is True else UNHEALTHY


def show_status(result: Row) -> None:
    healthy = "healthy" if result.get("healthy") is True else "not healthy"
    fields = [("state", healthy), *labelled_fields(result, "name", "node", "version")]
    fields.append(("uptime", duration_text(result.get("uptime"))))
    if gossip := object_of(result, "gossip"):
        fields.append(("gossip", _gossip_text(gossip)))
    if dns := object_of(result, "names"):
        fields.append(("names", _dns_text(dns)))
    fields += [("role", _role_text(row)) for row in rows_of(result, "meshes") if row.get("role_reason")]
    show_fields(fields)
    for key, label, colour in (("problems", "problem", "red"), ("notes", "note", "yellow")):
        for problem in rows_of(result, key):
            print_labelled(label, cell_text(problem, "message"), colour)
            if problem.get("hint"):
                print_labelled("hint".rjust(len(label)), cell_text(problem, "hint"), "cyan")
    if rows := rows_of(result, "meshes"):
        click.echo()
        columns: dict[str, Cell] = {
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
    failing = [row for row in rows_of(result, "actors") if row.get("state") != "running" or row.get("last_error")]
    if failing:
        click.echo()
        show_rows(failing, {"NAME": "name", "STATE": "state", "RESTARTS": "restarts", "LAST ERROR": "last_error"})


def _role_text(mesh: Row) -> str:
    """The role of this node in a mesh, and the reason for it."""
    return f"{cell_text(mesh, 'role')} in {cell_text(mesh, 'name')}: {cell_text(mesh, 'role_reason')}"


def _gossip_text(gossip: Row) -> str:
    """The port and the number of connections. Dropped messages are only in the metrics, because most of them do not
    indicate a problem."""
    count = cell_text(gossip, "connections")
    noun = "connection" if count == "1" else "connections"
    return f"port {cell_text(gossip, 'port')}, {count} {noun}"


def _dns_text(names: Row) -> str:
    at = cell_text(names, "served") if names.get("served") else "no address"
    parts = f"at {at}, {cell_text(names, 'queries')} queries"
    return f"{parts}, {names['dropped']} dropped" if names.get("dropped") else parts


@click.command()
@with_settings
def metrics(settings: CliSettings) -> None:
    """Print the metrics of smeg-node in the format of Prometheus.

    `smeg-cli manual metrics` explains each one.
    """
    settings.show(settings.ask("metrics", {}), lambda result: click.echo(str(result.get("text", "")), nl=False))


@click.command()
@with_settings
def reload(settings: CliSettings) -> None:
    """Apply a changed configuration without dropping tunnels.

    The command lists what changed, and which settings need a restart of smeg-node. If the file has a mistake, nothing
    changes.
    """
    settings.show(settings.ask("reload", {}), _show_reloaded)


def _show_reloaded(result: Mapping[str, Any]) -> None:
    changed, restart = (" ".join(map(str, result.get(name) or ())) for name in ("changed", "restart"))
    report("done", f"changed: {changed}" if changed else "nothing has changed")
    if restart:
        report("hint", f"run `smeg-cli service restart` to apply {restart}")
