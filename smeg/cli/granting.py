"""`smeg-cli grant` and `revoke`: changes the rights of a member while it stays in the mesh."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import click

from smeg.cli.network_parameters import prefix, tag
from smeg.cli.parameters import NODE, mesh_argument
from smeg.cli.program import Ask, report, with_settings
from smeg.cli.settings import CliSettings, only_set
from smeg.errors import LocalError


@click.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option("--prefix", "prefixes", type=prefix, multiple=True,
              help="A route that NODE may advertise; can be repeated.")  # fmt: skip
@click.option("--exit", "exit_", is_flag=True, help="Let NODE be an exit to the internet.")
@click.option("--role", type=click.Choice(["peer", "client"]), help="With client, NODE can no longer be a peer.")
@click.option("--tag", "tags", type=tag, multiple=True, help="A tag for NODE, which rules can name; can be repeated.")
@with_settings
def grant(
    settings: CliSettings,
    mesh: str,
    node: str,
    prefixes: tuple[str, ...],
    exit_: bool,
    role: str | None,
    tags: tuple[str, ...],
) -> None:
    """Give a member tags or more rights, such as being an exit.

    Run this on an admin. NODE keeps its address and its tunnels. If NODE is offline, the change applies when it is
    back. Tags apply at once.
    """
    if not (prefixes or exit_ or role or tags):
        raise click.UsageError("say what to allow: --prefix, --exit, --role or --tag")
    arguments = {"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_, "role": role}
    settings.show(settings.ask("grant", {**arguments, **only_set(tags=tags)}), _show_rights)


@click.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option("--prefix", "prefixes", type=prefix, multiple=True, help="A route that NODE may no longer advertise.")
@click.option("--exit", "exit_", is_flag=True, help="NODE may no longer be an exit.")
@click.option("--tag", "tags", type=tag, multiple=True, help="A tag to remove; this applies at once.")
@with_settings
def revoke(
    settings: CliSettings, mesh: str, node: str, prefixes: tuple[str, ...], exit_: bool, tags: tuple[str, ...]
) -> None:
    """Take back what `grant` or `invite` allowed a member.

    Except for tags, this relies on NODE to comply. If you do not trust its owner, use `smeg-cli evict`.
    """
    if not (prefixes or exit_ or tags):
        raise click.UsageError("say what to take back: --prefix, --exit or --tag")
    arguments = {"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_, "revoke": True}
    settings.show(settings.ask("grant", {**arguments, **only_set(tags=tags)}), _show_rights)


def try_grant(ask: Ask, mesh: str, node: str, prefixes: Sequence[str] = (), exit_: bool = False) -> bool:
    """Try to grant rights to a node. Returns whether that worked; it does only if this node is an admin."""
    try:
        ask("grant", {"mesh": mesh, "node": node, "prefixes": list(prefixes), "exit": exit_, "role": None})
    except LocalError:
        return False
    return True


def _show_rights(result: Mapping[str, Any]) -> None:
    named = [str(prefix) for prefix in result.get("prefixes") or ()]
    # `::/0` stands for any prefix. The right to be an exit is separate: `exit`.
    prefixes = "any prefix" if "::/0" in named else ", ".join(named) or "no prefixes"
    can = "can" if result.get("exit") is True else "cannot"
    if result.get("tags") is not None:
        report("done", f"the tags of {result.get('name')}: {', '.join(result['tags']) or 'none'}")
    report("done", f"{result.get('name')} is a {result.get('role')}, may advertise {prefixes}, and {can} be an exit")
