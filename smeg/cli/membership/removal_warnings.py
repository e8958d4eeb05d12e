"""Warns before `evict` or `leave-mesh` removes a mesh's last admin, or its root key (which certifies admins)."""

from __future__ import annotations

import sys

import click

from smeg.cli.program import report, report_with_hint
from smeg.cli.settings import CliSettings
from smeg.steps.polling import interruptible_sleep
from smeg.steps.removal_impact import removal_warnings

CANCEL_WINDOW_SECONDS = 5.0

yes_option = click.option(
    "--yes", is_flag=True, help="Do not ask or pause, even if the mesh would lose its last admin or its root key."
)


def warn_of_losses(settings: CliSettings, mesh: str, node: str | None, yes: bool) -> None:
    """Report what the mesh would lose without `node`, or without this node if `node` is None.

    At a terminal, then pause for Ctrl-C. A prompt would hang scripts that were written for earlier releases.
    """
    losses = removal_warnings(settings.ask, mesh, node)
    for loss in losses:
        report_with_hint("warning", loss)
    if losses and not yes and sys.stdin.isatty():
        report("hint", f"press Ctrl-C within {CANCEL_WINDOW_SECONDS:g} seconds to cancel")
        interruptible_sleep(CANCEL_WINDOW_SECONDS)
