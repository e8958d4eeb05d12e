"""Implements `smeg-cli connections`, and prints the connections that `rules diff` expects to break."""

import click

from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.output import Cell, ago, coloured, sanitise, show_rows
from smeg.cli.parameters import NODE, NODE_OR_DEVICE
from smeg.cli.program import report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.connections import Breakage, Connections, breakage_remarks, connections_of, missing_rows_warning
from smeg.commands.connections import ConnectionRow
from smeg.util.notation import short_duration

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
    if result["incomplete"]:
        report("warning", missing_rows_warning(result["incomplete"]))


def show_breakage(result: Breakage) -> None:
    for remark in breakage_remarks(result):
        if remark["label"] in ("would break", "may break"):
            click.echo(coloured(sanitise(f"{remark['label']}: {remark['text']}"), "red"))
        else:
            report(remark["label"], remark["text"])
