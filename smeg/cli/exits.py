"""`smeg-cli exit`: sends the internet traffic of this host through another member, or offers that to the others."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from smeg.cli.exit_loops import refuse_loop
from smeg.cli.granting import try_grant
from smeg.cli.parameters import NODE, duration
from smeg.cli.polling import poll_for
from smeg.cli.program import UNHEALTHY, Ask, report, report_error, shared_options, show_done, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.cli.tables import ID_SHOWN
from smeg.cli.withheld_exits import refuse_withheld
from smeg.dns_labels import label_or_text
from smeg.errors import LocalError, Problem
from smeg.notation import duration_text

CHECK_FOR = 20.0
"""Seconds that `exit use` waits for the exit to answer."""
_NOT_IN_TIME = Problem("exit-no-answer", "the test of the exit did not end in time", "allow more time with --timeout")


@click.group("exit")
@shared_options
def exit_() -> None:
    """Reach the internet through another member, or be an exit for others."""


@exit_.command()
@click.argument("node", type=NODE, required=False)
@click.option("--or-direct", is_flag=True, help="Let traffic leave directly while there is no exit.")
@click.option("--local-names", is_flag=True, help="Let queries to the local network's DNS server leave directly.")
@with_settings
def use(settings: CliSettings, node: str | None, or_direct: bool, local_names: bool) -> int:
    """Send the internet traffic of this host through NODE.

    Without NODE, the traffic is spread over all exits. While no exit is reachable, it is blocked. This applies after a
    reboot too, until `smeg-cli exit off`.

    The command waits until the exit answers, for 20 seconds or --timeout. If it does not, the exit status is 3, and
    the setting stays.
    """
    result = use_exit(settings.ask, node, or_direct, local_names, settings.timeout_or(CHECK_FOR))
    settings.show({**result, "undo": "smeg-cli exit off"}, _show_used)
    return UNHEALTHY if result["works"] is False else 0


def use_exit(
    ask: Ask, node: str | None, or_direct: bool, local_names: bool = False, seconds: float = CHECK_FOR
) -> dict[str, Any]:
    """Use the exit `node`, or all exits, and wait so many `seconds` for that to work. Returns their names, and the
    result of the test. Raises `LocalError`."""
    known = ask("exits", {})
    refuse_withheld(known, node)
    chosen = _matching_exits(known["exits"], node)
    ipv6_only = " and ".join(str(row["name"]) for row in chosen if not row.get("ipv4"))
    if ipv6_only and not or_direct:
        hint = "run `smeg-cli exit offer` there; or use --or-direct, and IPv4 leaves directly"
        raise LocalError("exit-ipv6-only", f"{ipv6_only} would carry only IPv6", hint)
    if local_names:
        _refuse_older_daemon(known, "--local-names")
    if known.get("offers"):
        hint = "name an exit that does not lead back here, or run `smeg-cli exit offer --stop` first"
        refuse_loop(known, str(ask("status", {})["node"]), [row["node"] for row in chosen], hint)
    choices = {"or_direct": or_direct, "local_names": local_names}
    ask("exit", {"use": True, "node": str(chosen[0]["node"]) if node else "", **choices})
    return {"exits": sorted({str(row["name"]) for row in chosen}), **choices, **_wait_until_it_works(ask, seconds)}


def _wait_until_it_works(ask: Ask, seconds: float) -> dict[str, Any]:
    """The last result of the daemon's test (`actors/exit_check.py`). Raises `LocalError`."""
    result: dict[str, Any] = {}
    for _ in poll_for(seconds):
        try:
            result = ask("exit-check", {})
        except LocalError as error:
            if error.problem.code == "unknown-command":
                # The daemon is of release 3.
                break
            if error.problem.code != "timeout":
                raise
            result = {"works": False, "problem": asdict(_NOT_IN_TIME)}
        if result["works"] is not False or result.get("lasting"):
            break
    return {"works": result.get("works"), "problem": result.get("problem"), "notes": result.get("notes", [])}


def _refuse_older_daemon(known: Mapping[str, Any], option: str) -> None:
    """A daemon of release 3 would ignore the option. `known` is its answer to `exits`. Raises `LocalError`."""
    if "paused_until" not in known:
        message = f"the smeg-node that runs is too old for {option}"
        raise LocalError("daemon-outdated", message, "run `smeg-cli service restart`")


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
    names = " and ".join(result["exits"])
    if result["problem"] is None:
        report("done", f"traffic to the internet goes through {names}")
    else:
        report_error(Problem(**result["problem"]))
        meanwhile = "" if result["or_direct"] else ", and no internet traffic leaves directly"
        report("note", f"this host stays set to use {names}{meanwhile}")
    for note in result["notes"]:
        report("warning", note["message"])
        report("hint", note["hint"])
    if result["or_direct"]:
        report("note", "while there is no exit, traffic leaves directly")
    if result["local_names"]:
        report("note", "the DNS server of the local network sees the names that this host asks it for")
    report("hint", f"to undo this, run `{result['undo']}`")


@exit_.command()
@click.option("--for", "seconds", type=duration, metavar="TIME",
              help="Use the exit again after this time, such as 5m.")  # fmt: skip
@click.option("--config", "file", type=click.Path(path_type=Path), metavar="FILE",
              help="The configuration file, if smeg-node is not running. Default: the usual one.")  # fmt: skip
@with_settings
def off(settings: CliSettings, seconds: int | None, file: Path | None) -> None:
    """Let the internet traffic of this host leave directly.

    With --for, that ends by itself: long enough to sign in to the network of a hotel, for example. Without --for, this
    works without smeg-node, too.
    """
    if seconds is not None:
        _pause(settings, seconds)
        return
    try:
        settings.ask("exit", {"use": False})
    except LocalError as error:
        if error.problem.code not in DAEMON_ABSENT:
            raise
        # This module loads pyroute2, which takes longer than everything else in this command.
        from smeg.cli.exit_without_daemon import stop_using_exit

        stop_using_exit(file)
    show_done(settings, {"off": True}, "internet traffic leaves this host directly")


def _pause(settings: CliSettings, seconds: int) -> None:
    try:
        until = pause_exit(settings.ask, seconds)["paused_until"]
    except LocalError as error:
        if error.problem.code != "daemon-not-running":
            raise
        message = "smeg-node is not running, so nothing would end the pause"
        hint = "start it with `smeg-cli up`; or run `smeg-cli exit off`, and later `smeg-cli exit use`"
        raise LocalError(error.problem.code, message, hint) from error
    message = f"internet traffic leaves this host directly for {duration_text(seconds)}, and then takes the exit again"
    show_done(settings, {"off": True, "paused_until": until}, message)


def pause_exit(ask: Ask, seconds: int) -> dict[str, Any]:
    """Let traffic leave directly for so many seconds from now. Returns the answer to `exits`. Raises `LocalError`."""
    known = ask("exits", {})
    _refuse_older_daemon(known, "--for")
    if not known["uses"] and not known["paused_until"]:
        message = "this host uses no exit, so its traffic leaves directly already"
        raise LocalError("no-exit-used", message, "to use one, run `smeg-cli exit use`")
    ask("exit", {"use": False, "for": seconds})
    return ask("exits", {})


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
    """Let this node be an exit in all meshes that allow it. Raises `LocalError` if none does, or if that would be a
    loop."""
    known = ask("exits", {})
    meshes = known["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    node = str(ask("status", {})["node"])
    refuse_loop(known, node, known.get("uses_exits", ()), "run `smeg-cli exit off` here or on one of these first")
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
