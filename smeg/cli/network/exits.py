"""Implements `smeg-cli exit`, which routes this host's internet traffic through an exit node, or makes it one.

`or_direct` turns the kill switch off, and `withheld` lists the exit nodes that have withdrawn their default route.
"""

from pathlib import Path

import click

from smeg.cli.output import TERMINAL_STATE_NAMES, exceptions_text, local_time, show_table
from smeg.cli.parameters import FILE, NODE, Duration
from smeg.cli.program import UNHEALTHY, report, report_error, report_with_hint, shared_options, show_done, with_settings
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.client.alert_notes import kill_switch_note
from smeg.client.exits import EXIT_CHECK_SECONDS, UsedExits, advertise_exit, pause_exit, use_exit
from smeg.commands.alerts import NOTIFY_LIST
from smeg.commands.argument_limits import LONGEST_PAUSE
from smeg.commands.exits import EXIT_OFFER, EXIT_USE, EXITS, ExitList, ExitNode
from smeg.errors import LocalError, Problem, SmegError
from smeg.util.notation import duration_text

_UNDO_USE = "smeg-cli exit off"
_UNDO_OFFER = "smeg-cli exit offer --stop"


@click.group("exit")
@shared_options
def exit_() -> None:
    """Use another member as an exit node, or be one for others.

    On the exit node, run `smeg-cli exit offer`. On the machines that use it, run `smeg-cli exit use NODE`.
    """


@exit_.command("list")
@with_settings
def list_(settings: CliSettings) -> None:
    """List the exit nodes, and show which this host uses."""
    settings.show(settings.ask(EXITS({})), _show_exits)


def _show_exits(result: ExitList) -> None:
    chosen = set(result["uses_exits"])

    def line(row: ExitNode, remark: str, use: str = "") -> list[str]:
        if use:
            usage = use
        elif row["denied"]:
            usage = "not allowed"
        elif row["node"] in chosen and row["state"] != "pruned":
            usage = "standby"
        else:
            usage = ""
        state = "this machine" if row["state"] == "self" else TERMINAL_STATE_NAMES.get(row["state"], row["state"])
        return [row["name"], row["mesh"], state, usage, remark]

    lines = []
    clashes = {}
    for row in result["exits"]:
        use = "in use"
        remark = "" if row["ipv4"] else "carries only IPv6"
        if "ipv4_clash" in row:
            clashes[row["mesh"]] = row["ipv4_clash"]
            use = "in use for IPv6"
            remark = "carries no IPv4 for this host"
        if impairment := row.get("impairment"):
            remark = "; ".join(filter(None, (f"only a last resort: {impairment}", remark)))
        lines.append(line(row, remark, use if row["used"] else ""))
    lines += [line(row, f"not available: {row['reason']}") for row in result["withheld"]]
    if lines:
        show_table(("EXIT", "MESH", "STATE", "USE", "REMARK"), sorted(lines), optional=("MESH",))
    elif not result["meshes"]:
        report("note", "this node is not in a mesh, so it has no exit node")
        if result["uses"]:
            rejoin = "or join a mesh with `smeg-cli up CODE`"
            report("hint", f"it is still set to use one; to use the internet directly, run `{_UNDO_USE}`; {rejoin}")
    else:
        report("note", "no other member is an exit node; to set one up, run `smeg-cli exit offer` on that machine")

    for clash in clashes.values():
        report_with_hint("note", clash)
    _show_exceptions(result["exceptions"])
    if result["offers"]:
        report("note", "this machine is set to be an exit node")
    if result["paused_until"]:
        report("note", f"this host uses no exit node until {local_time(result['paused_until'])}")
    elif not result["uses"] and not all(row["denied"] for row in result["exits"]):
        report("hint", "this host uses no exit node; `smeg-cli exit use NAME` chooses one")


@exit_.command()
@click.argument("node", type=NODE, required=False)
@click.option("--or-direct", is_flag=True,
              help="No kill switch: use the direct internet connection while no exit node is reachable.")  # fmt: skip
@click.option("--local-names", is_flag=True, help="Let queries to the local network's DNS server bypass the exit node.")
@click.option("--except", "exceptions", multiple=True, metavar="NETWORK|user:NAME",
              help="Let traffic to this network, or from this local user, bypass the exit node and the kill switch. "
                   "Can be repeated. Each `exit use` replaces the list.")  # fmt: skip
@with_settings
def use(
    settings: CliSettings, node: str | None, or_direct: bool, local_names: bool, exceptions: tuple[str, ...] = ()
) -> int:
    """Send the internet traffic of this host through an exit node.

    Without NODE, traffic is load-balanced across all exit nodes. While none is reachable, a kill switch blocks internet
    traffic. The setting persists across reboots, until `smeg-cli exit off`.

    The command waits up to 20 seconds (or --timeout) for the exit node. If it does not answer, the exit status is 3,
    and the setting stays. If the access rules forbid it, nothing changes.
    """
    result = use_exit(settings.ask, node, or_direct, local_names, settings.timeout_or(EXIT_CHECK_SECONDS), exceptions)
    settings.show({**result, "undo": _UNDO_USE}, lambda _: _show_used(settings, result, node))
    return UNHEALTHY if result["works"] is False else 0


def _show_used(settings: CliSettings, result: UsedExits, node: str | None) -> None:
    names = " and ".join(result["exits"]) if node else "any allowed exit node"
    if result["problem"] is None:
        used = result["used"] or result["exits"]  # Without interfaces, the test does not wait for a route.
        report("done", f"traffic to the internet goes through {' and '.join(used)}")
        if idle := [name for name in result["standby"] if name not in used]:
            report("note", f"on standby: {', '.join(idle)}")
    else:
        report_error(Problem(result["problem"]["code"], result["problem"]["message"], result["problem"]["hint"]))
        meanwhile = "" if result["or_direct"] else ", and the kill switch blocks direct internet traffic"
        report("note", f"this host stays set to use {names}{meanwhile}")
    for note in result["notes"]:
        report_with_hint("warning", note)
    if result["or_direct"]:
        report("note", "the kill switch is off: while no exit node is reachable, traffic leaves directly")
    else:
        _show_alerts(settings)
    if result["local_names"]:
        report("note", "queries to the LAN's DNS server bypass the exit node, so that server sees them")
    if removed := result["removed_exceptions"]:
        report("note", f"these no longer bypass the exit node: {exceptions_text(removed)}")
    _show_exceptions(result["exceptions"])
    if result["exceptions"] and not result["or_direct"]:
        resolver = "a local resolver, such as systemd-resolved, still asks through the exit node"
        report("note", f"{resolver}, so names fail while that is down")
    report("hint", f"to undo this, run `{_UNDO_USE}`")


def _show_alerts(settings: CliSettings) -> None:
    try:
        webhooks = settings.ask(NOTIFY_LIST({}))["webhooks"]
    except SmegError as error:
        if error.problem.code == "no-permission":  # Alerts are not an operator's concern.
            return
        # The exit node is set all the same, so the command has not failed.
        report("warning", f"cannot tell whether alerts bypass the kill switch: {error.problem.message}")
        return
    for note in sorted(set(map(kill_switch_note, webhooks))):
        report("note", note)


def _show_exceptions(exceptions: list[str]) -> None:
    if exceptions:
        report("note", f"these bypass the exit node: {exceptions_text(exceptions)}")


@exit_.command()
@click.option("--for", "seconds", type=Duration(LONGEST_PAUSE), metavar="TIME",
              help="Pause only for this long, such as 5m.")  # fmt: skip
@click.option("--config", "file", type=FILE, metavar="FILE",
              help="The configuration file, if smeg-node is not running. Default: the file that smeg-node "
                   "reads.")  # fmt: skip
@with_settings
def off(settings: CliSettings, seconds: int | None, file: Path | None) -> None:
    """Stop using an exit node, and lift the kill switch.

    Use --for to pause it, for example to sign in to a captive portal. Without --for, the command also works while
    smeg-node is not running.
    """
    if seconds is not None:
        _pause(settings, seconds)
        return
    try:
        result = settings.ask(EXIT_USE({"use": False}))
    except LocalError as error:
        if error.problem.code not in (*DAEMON_ABSENT, "down"):
            raise
        # Imported late: it loads pyroute2, which takes longer than the rest of this command.
        from smeg.cli.network.kill_switch import stop_using_exit

        result = {"changed": stop_using_exit(file)}
    show_done(settings, {"off": True, **result}, "internet traffic leaves this host directly")


def _pause(settings: CliSettings, seconds: int) -> None:
    try:
        until = pause_exit(settings.ask, seconds)["paused_until"]
    except LocalError as error:
        if error.problem.code != "daemon-not-running":
            raise
        message = "smeg-node is not running, so nothing would end the pause"
        hint = "start it with `smeg-cli up`; or run `smeg-cli exit off`, and later `smeg-cli exit use`"
        raise LocalError(error.problem.code, message, hint) from error
    message = f"internet traffic leaves this host directly for {duration_text(seconds)}, then uses the exit node again"
    show_done(settings, {"off": True, "paused_until": until, "changed": True}, message)


@exit_.command()
@click.option("--stop", is_flag=True, help="Stop being an exit node.")
@with_settings
def offer(settings: CliSettings, stop: bool) -> None:
    """Offer this host as an exit node to the other members.

    Unless this host is an admin, first run `smeg-cli grant NODE --exit` on an admin. Members reach the internet through
    it, but not its LAN. The setting persists across reboots.
    """
    if stop:
        result = settings.ask(EXIT_OFFER({"offer": False}))
        show_done(settings, {"offers": False, **result}, "this host is no longer an exit node")
        return
    changed = advertise_exit(settings.ask)
    show_done(settings, {"offers": True, "undo": _UNDO_OFFER, "changed": changed}, "this host is an exit node")
    if settings.machine_format is None:
        undo = f"to undo this, run `{_UNDO_OFFER}`"
        report("hint", f"run `smeg-cli exit use` on each machine that should use it; {undo}")
