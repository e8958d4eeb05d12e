"""Implements `smeg-cli converge`, which checks that other members have replicated this node's changes."""

import click

from smeg.cli.output import names_of
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.converging import CONVERGE_INTERVAL_SECONDS, ConvergenceCheck
from smeg.client.polling import poll_for
from smeg.commands.meshes import CONVERGE, Convergence
from smeg.errors import LocalError

_DEFAULT_WAIT_SECONDS = 60.0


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
    timeout = settings.timeout_or(_DEFAULT_WAIT_SECONDS)
    check = ConvergenceCheck()
    for _ in poll_for(timeout, CONVERGE_INTERVAL_SECONDS):
        convergence = settings.ask(CONVERGE({"mesh": mesh}))
        if check.record_response(convergence) or not wait:
            break
    else:
        names = names_of(convergence["lacking"]) or "no member answers"
        hint = f"see `smeg-cli members {mesh}`, or wait longer with --timeout"
        message = f"some members are still out of date after {timeout:g} s: {names}"
        if convergence["converged"]:
            message = f"the members agree, but their state was not seen to be stable within {timeout:g} s"
        raise LocalError("not-converged", message, hint)
    settings.show(convergence, _show_convergence)
    return 0 if convergence["converged"] else UNHEALTHY


def _show_convergence(convergence: Convergence) -> None:
    checked = convergence["heard"]
    alive = convergence["alive"]
    agreeing = convergence["agreeing"]
    checked_all = convergence["whole"]
    unchecked_note = "" if checked_all else f"; {alive} members are online, and the rest were not checked"
    if convergence["converged"]:
        report("done", f"all {checked} members that were checked are up to date{unchecked_note}")
        return
    report("lacking", f"{agreeing} of {checked} members that were checked are up to date{unchecked_note}")
    for row in convergence["lacking"]:  # The members whose state digest differs from this node's.
        report("lacking", row["name"])
