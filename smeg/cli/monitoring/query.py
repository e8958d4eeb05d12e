"""Implements `smeg-cli query-mesh`, which evaluates a JMESPath expression over the members of a mesh.

The expression is evaluated here and not in the daemon, so that an expensive query cannot stall the daemon.
"""

from typing import Any

import click

from smeg.cli.output import sanitise, show_table
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import with_settings
from smeg.cli.settings import TABLE, CliSettings
from smeg.client.member_query import search
from smeg.commands.members import MEMBERS


@click.command("query-mesh")
@mesh_argument
@click.argument("expression")
@with_settings
def query_mesh(settings: CliSettings, mesh: str, expression: str) -> None:
    """Query the members with a JMESPath expression.

    The input is the list `members` of `smeg-cli members MESH --json`, and the output is JSON unless --format says
    otherwise. This prints the names of all members that are alive:

        smeg-cli query-mesh paris "[?state=='alive'].name"
    """
    result = search(expression, settings.ask(MEMBERS({"mesh": mesh}))["members"])
    if settings.format == TABLE and not settings.json:
        _show_result(result)
    else:
        settings.write(result)


def _show_result(result: Any) -> None:
    rows = result if isinstance(result, list) else [result]
    if rows and all(isinstance(row, dict) for row in rows):
        columns = list(dict.fromkeys(name for row in rows for name in row))
        headings = [name.upper() for name in columns]
        lines = [[_cell(row.get(name)) for name in columns] for row in rows]
        show_table(headings, lines)
        return

    for row in rows:
        values = row if isinstance(row, list) else [row]
        click.echo("  ".join(sanitise(_cell(value)) for value in values))


def _cell(value: Any) -> str:
    match value:
        case None:
            return "-"
        case bool():
            return "true" if value else "false"
        case list():
            return " ".join(_cell(item) for item in value)
        case dict():
            return " ".join(f"{name}={_cell(item)}" for name, item in value.items())
        case _:
            return str(value)
