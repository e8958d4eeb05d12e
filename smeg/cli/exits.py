"""`smeg-cli exit`: sends the internet traffic of this host through another member, or offers that to the others."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from smeg.cli.granting import try_grant
from smeg.cli.parameters import NODE
from smeg.cli.program import Ask, report, shared_options, show_done, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.cli.tables import ID_SHOWN
from smeg.dns_labels import label_or_text
from smeg.errors import LocalError


@click.group("exit")
@shared_options
def exit_() -> None:
    """Reach the internet through another member, or be an exit for others."""


@exit_.command()
@click.argument("node", type=NODE, required=False)
@click.option("--or-direct", is_flag=True, help="Let traffic leave directly while there is no exit.")
@with_settings
def use(settings: CliSettings, node: str | None, or_direct: bool) -> None:
    """Send the internet traffic of this host through NODE.

    Without NODE, the traffic is spread over all exits. While no exit is reachable, it is blocked. This applies after a
    reboot too, until `smeg-cli exit off`.
    """
    settings.show({**use_exit(settings.ask, node, or_direct), "undo": "smeg-cli exit off"}, _show_used)


def use_exit(ask: Ask, node: str | None, or_direct: bool) -> dict[str, Any]:
    """Use the exit `node`, or all exits. Returns their names. Raises `LocalError`."""
    chosen = _matching_exits(ask("exits", {})["exits"], node)
    ipv6_only = " and ".join(str(row["name"]) for row in chosen if not row.get("ipv4"))
    if ipv6_only and not or_direct:
        hint = "run `smeg-cli exit offer` there; or use --or-direct, and IPv4 leaves directly"
        raise LocalError("exit-ipv6-only", f"{ipv6_only} would carry only IPv6", hint)
    ask("exit", {"use": True, "node": str(chosen[0]["node"]) if node else "", "or_direct": or_direct})
    return {"exits": sorted({str(row["name"]) for row in chosen}), "or_direct": or_direct}


def _matching_exits(rows: list[Mapping[str, Any]], node: str | None) -> list[Mapping[str, Any]]:
    """The rows of the exit that `node` names, or all rows if it is None. Raises `LocalError` if there is none."""
    if not rows:
        hint = "run `smeg-cli exit offer` on the machine that is to be the exit"
        raise LocalError("no-exit", "no member offers to be an exit", hint)
    if node is None:
        return rows
    label = label_or_text(node)
    found = [row for row in rows if label == row["name"]] or [row for row in rows if row["node"].startswith(label)]
    if len({row["node"] for row in found}) == 1:
        return found
    names = ", ".join(sorted({f"{row['name']} ({str(row['node'])[:ID_SHOWN]})" for row in rows}))
    message = f"several exits are called {node}" if found else f"{node} is not an exit"
    raise LocalError("no-exit", message, f"the exits are {names}")


def _show_used(result: Mapping[str, Any]) -> None:
    report("done", f"traffic to the internet goes through {' and '.join(result['exits'])}")
    if result["or_direct"]:
        report("note", "while there is no exit, it leaves directly")
    report("hint", f"to undo this, run `{result['undo']}`")


@exit_.command()
@click.option("--config", "file", type=click.Path(path_type=Path), metavar="FILE",
              help="The configuration file, if smeg-node is not running. Default: the usual one.")  # fmt: skip
@with_settings
def off(settings: CliSettings, file: Path | None) -> None:
    """Let the internet traffic of this host leave directly.

    This works without smeg-node, too.
    """
    try:
        settings.ask("exit", {"use": False})
    except LocalError as error:
        if error.problem.code not in DAEMON_ABSENT:
            raise
        # This module loads pyroute2, which takes longer than everything else in this command.
        from smeg.cli.exit_without_daemon import stop_using_exit

        stop_using_exit(file)
    show_done(settings, {"off": True}, "internet traffic leaves this host directly")


@exit_.command()
@click.option("--stop", is_flag=True, help="Stop being an exit.")
@with_settings
def offer(settings: CliSettings, stop: bool) -> None:
    """Let the other members reach the internet through this host.

    They cannot reach the other machines in this host's own networks. This applies after a reboot too.
    """
    if stop:
        settings.ask("exit", {"offer": False})
        show_done(settings, {"offers": False}, "this host is no longer an exit")
        return
    offer_exit(settings.ask)
    settings.show({"offers": True, "undo": "smeg-cli exit offer --stop"}, _show_offered)


def offer_exit(ask: Ask) -> None:
    """Let this node be an exit in all meshes that allow it. Raises `LocalError` if none does."""
    meshes = ask("exits", {})["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    node = str(ask("status", {})["node"])
    refused = [
        mesh for mesh in meshes if not mesh["may_offer"] and not try_grant(ask, str(mesh["id"]), node, exit_=True)
    ]
    if len(refused) == len(meshes):
        command = f"smeg-cli grant {refused[0]['name']} {node[:ID_SHOWN]} --exit"
        hint = f"run `{command}` on an admin's machine, then run this again"
        raise LocalError("exit-not-allowed", "this node may not be an exit yet", hint)
    ask("exit", {"offer": True})


def _show_offered(result: Mapping[str, Any]) -> None:
    report("done", "this host is an exit to the internet")
    report("hint", f"run `smeg-cli exit use` on the machines that are to use it; to undo this, run `{result['undo']}`")
