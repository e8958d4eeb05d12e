"""Implements `smeg-cli report`, which collects diagnostics for a bug report in a file."""

from pathlib import Path

import click

from smeg.cli.daemon.process import node_service
from smeg.cli.parameters import FILE, config_option
from smeg.cli.program import show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.bug_report import LAST_LINES, bug_report
from smeg.edges.system.user_files import PRIVATE, new_file


@click.command()
@click.argument("file", type=FILE)
@config_option
@with_settings
def report(settings: CliSettings, file: Path, config_file: Path | None) -> None:
    """Collect diagnostics for a bug report in FILE.

    The file has versions, the configuration, status, doctor, members, paths, routes, nftables rules, and recent events
    and logs. It contains names and addresses, but no keys, tokens or hooks. The command also works without smeg-node,
    and collects more as root.
    """
    with new_file(file, PRIVATE) as write:
        write(bug_report(settings.ask, config_file, node_service().log_command(LAST_LINES)))
    message = f"wrote {file}; it contains names and addresses, so review it before you share it"
    show_done(settings, {"file": str(file), "changed": True}, message)
