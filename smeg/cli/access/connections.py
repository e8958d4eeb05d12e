"""Implements `smeg-cli connections`, and prints the connections that `rules diff` expects to break."""

from collections import defaultdict

import click

from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.output import Cell, ago, coloured, sanitise, show_rows
from smeg.cli.parameters import NODE, NODE_OR_DEVICE
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.connections import Breakage, Connections, connections_of
from smeg.commands.connections import ConnectionRow
from smeg.util.notation import first_few, short_duration

_COLUMNS: dict[str, Cell[ConnectionRow]] = {
    "FROM": "from", "TO": "to", "PORT": "port", "RESULT": "result", "LAST": lambda row: ago(row["age"]),
}  # fmt: skip


@click.command()
@mesh_of_machine("node")
@click.option("--on", "node", type=NODE, metavar="NAME", help="Ask this member. Run this on an admin.")
@click.option("--denied", is_flag=True, help="Leave out what was allowed.")
@click.option("--from", "source", type=NODE_OR_DEVICE, metavar="NAME", help="Only this machine, address or network.")
@with_settings
def connections(settings: CliSettings, mesh: str, node: str | None, denied: bool, source: str | None) -> None:
    """List who has connected to a machine, and who was denied.

    It covers the last week, by default on this machine.

    `allowed` passed all firewalls, even if nothing listens. `denied` did not pass, and the access rules forbid it.
    `blocked` did not pass although they allow it: the cause is the machine's own firewall, earlier rules, or an
    exit node's closed LAN.
    """
    settings.show(connections_of(settings.ask, mesh, node or "", source or "", denied), _show)


def _show(result: Connections) -> None:
    if result["connections"]:
        show_rows(result["connections"], _COLUMNS)
    else:
        report("note", "no such connection was seen")
    report("note", f"this covers {short_duration(result['covers'])}")
    _warn_of_missing_rows(result["incomplete"])


def show_breakage(result: Breakage) -> None:
    for label, rows in (("would break", result["would_break"]), ("may break", result["may_break"])):
        for row in rows:
            connection = f"{row['from']} to {row['to']} {row['port']}".rstrip()
            click.echo(coloured(sanitise(f"{label}: {connection}, last used {ago(row['age'])}"), "red"))

    names_by_reason: defaultdict[str, list[str]] = defaultdict(list)
    for member in result["not_checked"]:
        names_by_reason[member["reason"]].append(member["name"])
    for reason, names in names_by_reason.items():
        report("not checked", f"{first_few(names)} ({reason})")
    if result["covers"] is not None:
        report("note", f"the check of real connections covers {short_duration(result['covers'])}")
    _warn_of_missing_rows(result["incomplete"])


def _warn_of_missing_rows(sources: list[str]) -> None:
    if sources:
        report("warning", f"rows are missing for {first_few(sources)}, because of too many different connections")
