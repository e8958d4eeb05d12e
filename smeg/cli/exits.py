"""`smeg-cli exit`: sends the internet traffic of this host through another member, or offers that to the others."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from smeg.cli.configuring import configured
from smeg.cli.granting import try_grant
from smeg.cli.parameters import NODE
from smeg.cli.program import Ask, report, shared_options, show_done, with_settings
from smeg.cli.service import DAEMON_ABSENT, lift_exit_guard
from smeg.cli.settings import CliSettings
from smeg.cli.tables import ID_SHOWN
from smeg.errors import LocalError


@click.group("exit")
@shared_options
def exit_() -> None:
    """Reach the internet through another member, or offer that to the others."""


@exit_.command()
@click.argument("node", type=NODE, required=False)
@click.option("--or-direct", is_flag=True, help="Let traffic leave directly while there is no exit.")
@with_settings
def use(settings: CliSettings, node: str | None, or_direct: bool) -> None:
    """Send the internet traffic of this host through NODE.

    Without NODE, all members that are exits share it. While there is no exit, the traffic is blocked. This stays so
    after a reboot, until `smeg-cli exit off`.
    """
    settings.show({**use_exit(settings.ask, node, or_direct), "undo": "smeg-cli exit off"}, _show_used)


def use_exit(ask: Ask, node: str | None, or_direct: bool) -> dict[str, Any]:
    """Use one exit, or all. Returns their names. Raises `LocalError`."""
    found = _matching_exits(ask("exits", {})["exits"], node)
    if not or_direct and not all(row.get("ipv4") for row in found):
        old = " and ".join(str(row["name"]) for row in found if not row.get("ipv4"))
        hint = "run `smeg-cli exit offer` there; or use --or-direct, and IPv4 leaves directly"
        raise LocalError("exit-ipv6-only", f"{old} would carry only IPv6", hint)
    one = str(found[0]["node"]) if node else ""
    ask("exit", {"use": True, "node": one, "or_direct": or_direct})
    return {"exits": sorted({str(row["name"]) for row in found}), "or_direct": or_direct}


def _matching_exits(rows: list[Mapping[str, Any]], node: str | None) -> list[Mapping[str, Any]]:
    """The exits that were meant. Raises `LocalError` if there is none."""
    if not rows:
        hint = "run `smeg-cli exit offer` on the machine that is to be the exit"
        raise LocalError("no-exit", "no member offers to be an exit", hint)
    found = [row for row in rows if node in (None, row["name"], row["node"])]
    found = found or [row for row in rows if str(row["node"]).startswith(str(node))]
    if len({row["node"] for row in found}) == 1 or (found and node is None):
        return found
    names = ", ".join(sorted({f"{row['name']} ({str(row['node'])[:ID_SHOWN]})" for row in rows}))
    message = f"several exits are called {node}" if found else f"{node} is no exit"
    raise LocalError("no-exit", message, f"the exits are {names}")


def _show_used(result: Mapping[str, Any]) -> None:
    report("done", f"traffic to the internet goes through {' and '.join(result['exits'])}")
    if result["or_direct"]:
        report("note", "while there is no exit, it leaves directly")
    report("hint", f"to undo this, run `{result['undo']}`")


@exit_.command()
@click.option("--config", "file", type=click.Path(path_type=Path), metavar="FILE",
              help="The configuration file, if smeg-node does not run. Default: the one that it reads.")  # fmt: skip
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
        _end_use(configured(file).state_dir)
    show_done(settings, {"off": True}, "internet traffic leaves this host directly")


@exit_.command()
@click.option("--stop", is_flag=True, help="Be no exit any more.")
@with_settings
def offer(settings: CliSettings, stop: bool) -> None:
    """Let the other members reach the internet through this host.

    They cannot reach the other machines in this host's own networks. This stays so after a reboot.
    """
    if stop:
        settings.ask("exit", {"offer": False})
        show_done(settings, {"offers": False}, "this host is no exit any more")
        return
    offer_exit(settings.ask)
    settings.show({"offers": True, "undo": "smeg-cli exit offer --stop"}, _show_offered)


def offer_exit(ask: Ask) -> None:
    """Let this node be an exit in all meshes that allow it. Raises `LocalError` if none does."""
    meshes = ask("exits", {})["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is in no mesh", "join one with `smeg-cli up CODE`")
    node = str(ask("status", {})["node"])
    refused = [
        mesh for mesh in meshes if not mesh["may_offer"] and not try_grant(ask, str(mesh["id"]), node, exit_=True)
    ]
    if len(refused) == len(meshes):
        hint = (
            f"run `smeg-cli grant {refused[0]['name']} {node[:ID_SHOWN]} --exit` on an admin's machine, then this again"
        )
        raise LocalError("exit-not-allowed", "this node may not be an exit yet", hint)
    ask("exit", {"offer": True})


def _show_offered(result: Mapping[str, Any]) -> None:
    report("done", "this host is an exit to the internet")
    report("hint", f"run `smeg-cli exit use` on the machines that are to use it; to undo this, run `{result['undo']}`")


def warn_of_block(error: LocalError) -> None:
    """Say that internet traffic may be blocked. `error` is that of a request: if smeg-node runs, it says so itself."""
    if error.problem.code not in DAEMON_ABSENT:
        return
    # Slow to import.
    from smeg.edges.wireguard.exit_guard import blocks

    if blocks():
        report("note", "without smeg-node, IPv6 traffic to the internet may be blocked, because this host uses an exit")
        report("hint", "to let it leave directly, run `smeg-cli exit off`")


def _end_use(folder: Path) -> None:
    """Stop using an exit while smeg-node does not run. `folder` is the state folder. Raises `LocalError`."""
    # Slow to import.
    from smeg.edges.disk.exit_switch import read_switch, write_switch

    if os.geteuid():
        raise LocalError(
            "needs-root", "smeg-node is not running, and only root can change this host", "run this as root"
        )
    write_switch(folder, read_switch(folder).turned({"use": False}))
    lift_exit_guard(folder)
