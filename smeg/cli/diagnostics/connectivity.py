"""Implements `smeg-cli ping`, and `converge`, which checks that other members have replicated this node's changes."""

from __future__ import annotations

import subprocess
import sys

import click

from smeg.cli.diagnostics.routes import show_path, show_path_briefly
from smeg.cli.output import names_of
from smeg.cli.parameters import NODE_OR_DEVICE, mesh_argument
from smeg.cli.program import FAILED, UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.meshes import CONVERGE, Convergence
from smeg.commands.routes import WHY
from smeg.edges.system.argument_types import BoundedInt
from smeg.errors import LocalError
from smeg.steps.converging import CONVERGE_INTERVAL_SECONDS, ConvergenceCheck
from smeg.steps.pings import denial_of_ping, ping_command, ping_destination
from smeg.steps.polling import poll_for


@click.command()
@click.argument("node", type=NODE_OR_DEVICE)
@click.option("-c", "--count", type=BoundedInt(1, 10000), default=3, show_default=True,
              help="How many packets to send.")  # fmt: skip
@with_settings
def ping(settings: CliSettings, node: str, count: int) -> int:
    """Ping a machine, and show whether the path is direct or relayed.

    NODE is a member, a device, a DNS record or an address. `smeg-cli why NODE` explains the path. The exit status is 1
    if there is no reply.
    """
    path = settings.ask(WHY({"destination": node}))
    if settings.machine_format is None:
        (show_path_briefly if sys.stdout.isatty() else show_path)(path)
        command = ping_command(path, count)
        click.echo()
        if not subprocess.run(command, check=False).returncode:
            return 0
        if denial := denial_of_ping(settings.ask, path):
            report("problem", denial.message)
            report("hint", denial.hint)
        return FAILED
    result = ping_destination(path, count, settings.ask)
    settings.write(result)
    return 0 if result["received"] else FAILED


@click.command()
@mesh_argument
@click.option("--wait", is_flag=True,
              help="Wait until the members have the changes, for at most --timeout (default: 60s).")  # fmt: skip
@with_settings
def converge(settings: CliSettings, mesh: str, wait: bool) -> int:
    """Check whether other members have this node's changes.

    This node compares its state with that of its gossip neighbours: eight members on a peer, and two on a client. Other
    members are not checked. The exit status is 3 if a member is out of date or none answers, and 1 if --wait times out.
    """
    timeout = settings.timeout_or(60.0)
    check = ConvergenceCheck()
    for _ in poll_for(timeout, CONVERGE_INTERVAL_SECONDS):
        convergence = settings.ask(CONVERGE({"mesh": mesh}))
        if check.record_response(convergence) or not wait:
            break
    else:
        names = names_of(convergence.get("lacking", [])) or "no member answers"
        hint = f"see `smeg-cli members {mesh}`, or wait longer with --timeout"
        raise LocalError("not-converged", f"some members are still out of date after {timeout:g} s: {names}", hint)
    settings.show(convergence, _show_convergence)
    return 0 if convergence.get("converged") is True else UNHEALTHY


def _show_convergence(convergence: Convergence) -> None:
    checked, alive, agreeing = convergence.get("heard"), convergence.get("alive"), convergence.get("agreeing")
    checked_all = convergence.get("whole") is True
    unchecked_note = "" if checked_all else f"; {alive} members are online, and the rest were not checked"
    if convergence.get("converged") is True:
        report("done", f"all {checked} members that were checked are up to date{unchecked_note}")
        return
    report("lacking", f"{agreeing} of {checked} members that were checked are up to date{unchecked_note}")
    for row in convergence.get("lacking", []):
        report("lacking", str(row.get("name")))
