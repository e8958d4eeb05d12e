"""Defines the group `smeg-cli service`, which manages smeg-node and smeg-api as services without a distro package."""

from typing import ClassVar

import click

from smeg.cli.lazy_group import CommandEntry, LazyGroup
from smeg.cli.program import shared_options


class _ServiceCommands(LazyGroup):
    table: ClassVar = {
        "Commands": (
            CommandEntry("allow", "daemon.service_start", "Give USER read-only access to the meshes without sudo."),
            CommandEntry("install", "daemon.service_start", "Start smeg-node now and at every boot."),
            CommandEntry(
                "remove", "daemon.service_removal", "Stop smeg-node and smeg-api, and do not start them at boot."
            ),
            CommandEntry("restart", "daemon.service_start", "Restart smeg-node, for example after an upgrade."),
        )
    }


@click.group(cls=_ServiceCommands)
@shared_options
def service() -> None:
    """Start, restart or stop the daemon, smeg-node.

    To give your own service one address that fails over between members, use `smeg-cli name add --served-by`.
    """
