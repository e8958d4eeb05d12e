"""Implements `smeg-cli ping`. `pinging.py` does the work."""

import click

from smeg.cli.parameters import NODE_OR_DEVICE
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.edges.system.argument_types import BoundedInt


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
    # Imported late: completing NODE does not need the proxy client.
    from smeg.cli.diagnostics.pinging import ping_and_show

    return ping_and_show(settings, node, count)
