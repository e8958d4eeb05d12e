"""`smeg-cli list-tokens` and `cancel-token`: shows the tokens of a mesh and the nodes that joined with them, and
cancels a token."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from smeg.cli.parameters import mesh_argument
from smeg.cli.program import Ask, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import Cell, local_time, rows_of, show_rows


@click.command()
@mesh_argument
@click.option("--all", "everything", is_flag=True, help="Show expired, cancelled and used tokens, too.")
@with_settings
def list_tokens(settings: CliSettings, mesh: str, everything: bool) -> None:
    """List the tokens with which nodes can still join MESH.

    Run this on the admin that created them: other nodes know only the tokens that have been used. The token behind a
    short code is listed for an hour, because clocks may differ; the code itself works for ten minutes.
    """
    settings.show(tokens_of(settings.ask, mesh, everything), _show_tokens)


def tokens_of(ask: Ask, mesh: str, everything: bool) -> dict[str, Any]:
    """The daemon's answer to `list-tokens`: all tokens, or only the valid ones."""
    result = ask("list-tokens", {"mesh": mesh})
    rows = [row for row in rows_of(result, "tokens") if everything or row.get("state") == "valid"]
    return {**result, "tokens": rows}


def _show_tokens(result: Mapping[str, Any]) -> None:
    columns: dict[str, Cell] = {
        "TOKEN": "id",
        "STATE": "state",
        "EXPIRES": lambda row: local_time(row.get("expires")),
        "USED": lambda row: f"{len(row.get('used_by') or ())} of {row.get('uses')}",
        "BY": lambda row: ", ".join(row.get("used_by") or ()),
    }
    show_rows(result["tokens"], columns)
    if not result["tokens"]:
        report("note", "no valid token is known here; only the admin that created a token knows it before it is used")


@click.command()
@mesh_argument
@click.argument("token", metavar="ID")
@with_settings
def cancel_token(settings: CliSettings, mesh: str, token: str) -> None:
    """Cancel the token with this ID, as `list-tokens` shows it.

    Nobody can join with it any more. Nodes that have joined stay.
    """
    result = settings.ask("cancel-token", {"mesh": mesh, "token": token})
    settings.show(
        result, lambda _: report("done", f"nobody can join {mesh} with the token {result.get('id')} any more")
    )
