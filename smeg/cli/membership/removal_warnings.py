"""Reports the side effects of a removal: the loss of the last admin, the root key, devices or tokens."""

import sys
from collections.abc import Sequence

import click

from smeg.cli.program import report, report_with_hint
from smeg.cli.settings import CliSettings
from smeg.client.polling import interruptible_sleep
from smeg.client.removal_impact import removal_warnings
from smeg.commands.meshes import DEVICES_LOST
from smeg.commands.values import ProblemRow

CANCEL_WINDOW_SECONDS = 5.0

yes_option = click.option(
    "--yes", is_flag=True, help="Do not ask or pause, even if the mesh would lose its last admin or its root key."
)


def warn_of_losses(settings: CliSettings, mesh: str, node: str | None, yes: bool, with_guests: bool = False) -> None:
    """Report what the mesh would lose without `node`, or without this node if `node` is None."""
    warn_and_pause(removal_warnings(settings.ask, mesh, node, with_guests), yes)


def warn_of_lost_devices(warnings: Sequence[ProblemRow], yes: bool = False) -> None:
    warn_and_pause([each for each in warnings if each["code"] == DEVICES_LOST], yes)


def warn_and_pause(losses: Sequence[ProblemRow], yes: bool) -> None:
    """At a terminal, pause for Ctrl-C. A prompt would hang scripts that run there."""
    for loss in losses:
        report_with_hint("warning", loss)
    if losses and not yes and sys.stdin.isatty():
        report("hint", f"press Ctrl-C within {CANCEL_WINDOW_SECONDS:g} seconds to cancel")
        interruptible_sleep(CANCEL_WINDOW_SECONDS)


def report_cancelled_tokens(tokens: Sequence[str]) -> None:
    for token in tokens:
        report("done", f"cancelled the token {token}, which still had uses left")
    if tokens:
        report("hint", "other members that have used such a token stay; `smeg-cli invite` creates a new one")
