"""Implements `smeg-cli list-tokens` and `cancel-token`, which manage the join tokens that `invite` has created."""

from collections.abc import Mapping
from typing import Any

import click

from smeg.cli.output import Cell, local_time, show_rows
from smeg.cli.parameters import TOKEN_ID, mesh_argument
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.token_list import fetch_tokens
from smeg.commands.invitations import CANCEL_TOKEN, Tokens
from smeg.model.settings.owners import ordinary_tags


@click.command()
@mesh_argument
@click.option("--all", "everything", is_flag=True, help="Show expired, cancelled and used tokens, too.")
@with_settings
def list_tokens(settings: CliSettings, mesh: str, everything: bool) -> None:
    """List the join tokens of MESH that are still valid.

    Another admin's unused token is known here only if it has an owner, tags or temporary access. A short code is valid
    for ten minutes, but its token is listed for an hour.
    """
    settings.show(fetch_tokens(settings.ask, mesh, everything), _show_tokens)


def _uses_text(token: Mapping[str, Any]) -> str:
    """Only the admin that has created a token knows how many uses it has."""
    used = token.get("used", 0)
    return f"{used} of {token.get('uses', '?')}"


def _show_tokens(result: Tokens) -> None:
    rows: list[Mapping[str, Any]] = [*result["tokens"], *result["other_tokens"]]
    columns: dict[str, Cell[Mapping[str, Any]]] = {
        "TOKEN": "id",
        "STATE": "state",
        "EXPIRES": lambda row: local_time(row.get("expires")),
        "USED": _uses_text,
        "BY": lambda row: ", ".join(row.get("used_by") or ()),
    }
    if any(row.get("ends") for row in rows):
        columns["ACCESS ENDS"] = lambda row: local_time(row.get("ends"))
    if any("owner" in row for row in rows):
        columns["OWNER"] = "owner"
    if any(ordinary_tags(row.get("tags", ())) for row in rows):
        columns["TAGS"] = lambda row: ",".join(ordinary_tags(row.get("tags", ())))
    show_rows(rows, columns)
    if not rows:
        report("note", "no valid token is known here; an unused one may be known only to the admin that created it")


@click.command()
@mesh_argument
@click.argument("token", type=TOKEN_ID, metavar="ID")
@with_settings
def cancel_token(settings: CliSettings, mesh: str, token: str) -> None:
    """Cancel a join token, by its ID from `list-tokens`.

    Nobody can join with the token any more. Nodes that have already joined stay members.
    """
    result = settings.ask(CANCEL_TOKEN({"mesh": mesh, "token": token}))
    show_done(settings, result, f"nobody can join {mesh} with the token {result['id']} any more")
