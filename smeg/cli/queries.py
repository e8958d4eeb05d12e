"""`smeg-cli query-mesh`: evaluates a JMESPath expression over the members of a mesh.

The daemon sends all members, and the expression is evaluated here, so that no query can keep the daemon busy. Source:
the JMESPath specification, jmespath.org.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Mapping
from typing import Any

import click
import jmespath
from jmespath.exceptions import JMESPathError

from smeg.cli.parameters import mesh_argument
from smeg.cli.program import with_settings
from smeg.cli.settings import TABLE, CliSettings, write_json
from smeg.cli.tables import Row, clean, rows_of, show_table
from smeg.errors import LocalError

MAX_EXPRESSION_CHARACTERS = 4096
_HINT = "see jmespath.org; `smeg-cli members MESH --json` shows the fields, e.g. [?state=='alive'].[name,address]"

OLD_FIELDS: Mapping[str, Callable[[Row], Any]] = {
    "publicKey": lambda row: row.get("wireguard"),
    "wgHost": lambda row: f"{row.get('address')}/128",
    "wgEndpoint": lambda row: next(iter(row.get("endpoints") or []), None),
    "type": lambda row: row.get("role"),
}
"""Fields of a member under the names that the predecessor used. They are added if an expression contains such a
name."""


def search(expression: str, members: list[Any]) -> Any:
    """Evaluate a JMESPath expression over the members. Returns JSON values. Raises `LocalError` (`bad-query`)."""
    if len(expression) > MAX_EXPRESSION_CHARACTERS:
        raise LocalError("bad-query", f"the expression has more than {MAX_EXPRESSION_CHARACTERS} characters", _HINT)
    old = [name for name in OLD_FIELDS if re.search(rf"\b{name}\b(?!\s*\()", expression)]
    rows = [{**{name: OLD_FIELDS[name](row) for name in old}, **row} for row in members if isinstance(row, dict)]
    try:
        with warnings.catch_warnings():
            # jmespath warns of deprecated ways to write literals.
            warnings.simplefilter("ignore", PendingDeprecationWarning)
            result = jmespath.search(expression, rows)
    except (JMESPathError, ValueError, TypeError, LookupError, AttributeError) as error:
        raise LocalError("bad-query", f"cannot evaluate this JMESPath expression: {error}", _HINT) from None
    except RecursionError:
        raise LocalError("bad-query", "the expression is nested too deeply", _HINT) from None
    if isinstance(result, jmespath.visitor._Expression):
        raise LocalError("bad-query", "an expression reference (&…) has no value by itself", _HINT)
    return result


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
    result = search(expression, rows_of(settings.ask("members", {"mesh": mesh}), "members"))
    if settings.format == TABLE and not settings.json:
        _show_result(result)
    elif settings.machine_format is not None:
        settings.write(result)
    else:
        write_json(result)


def _show_result(result: Any) -> None:
    """Print a result: lists of objects as a table, and other values on a line each."""
    rows = result if isinstance(result, list) else [result]
    if rows and all(isinstance(row, dict) for row in rows):
        columns = list(dict.fromkeys(name for row in rows for name in row))
        show_table([name.upper() for name in columns], [[_cell(row.get(name)) for name in columns] for row in rows])
    else:
        for row in rows:
            click.echo("  ".join(clean(_cell(cell)) for cell in (row if isinstance(row, list) else [row])))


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
