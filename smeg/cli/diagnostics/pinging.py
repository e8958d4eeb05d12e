"""Shows the path to a machine, pings it, and prints the replies."""

import signal
import subprocess
import sys

import click

from smeg.cli.diagnostics.paths import show_path, show_path_briefly
from smeg.cli.program import FAILED, report
from smeg.cli.settings import CliSettings
from smeg.client.denials import denial_of_ping
from smeg.client.overlay import Overlay
from smeg.client.pings import (
    PingSummary,
    ping_command,
    ping_destination,
    ping_without_kernel,
    summarise,
    without_repeats,
)
from smeg.commands.routes import WHY, Trace


def ping_and_show(settings: CliSettings, node: str, count: int) -> int:
    """Returns the exit status."""
    path = settings.ask(WHY({"destination": node}))
    if settings.machine_format is not None:
        result = ping_destination(path, count, settings.ask)
        settings.write(result)
        return 0 if result["received"] else FAILED

    if sys.stdout.isatty():
        show_path_briefly(path)
    else:
        show_path(path)
    if _show_pings(settings, path, count):
        return 0
    if denial := denial_of_ping(settings.ask, path):
        report("problem", denial.message)
        report("hint", denial.hint)
    return FAILED


def _show_pings(settings: CliSettings, path: Trace, count: int) -> bool:
    """Returns whether there was a reply."""
    proxy_socket = None if "interface" in path else Overlay(settings.ask).proxy_socket
    if proxy_socket:
        click.echo()
        echoes = []
        for echo in ping_without_kernel(proxy_socket, path, count):
            click.echo(str(echo))
            echoes.append(echo)
        summary = summarise(echoes)
        click.echo(_summary_line(summary))
        return summary["received"] > 0

    command = ping_command(path, count)
    click.echo()
    exit_status = _ping_at_terminal(command) if sys.stdout.isatty() else subprocess.call(command)
    return exit_status == 0


def _summary_line(summary: PingSummary) -> str:
    """In the words of ping."""
    counts = f"{summary['sent']} packets transmitted, {summary['received']} received"
    if not summary["received"]:
        return counts
    return f"{counts}, rtt min/avg/max = {summary['least_ms']:.3f}/{summary['mean_ms']:.3f}/{summary['most_ms']:.3f} ms"


def _ping_at_terminal(command: list[str]) -> int:
    """Run ping, and show a repeated error only once. Returns its exit status."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout is not None
        try:
            for line in without_repeats(process.stdout):
                click.echo(line, nl=False)
        except KeyboardInterrupt:
            process.send_signal(signal.SIGINT)
            click.echo(process.stdout.read(), nl=False)  # Its statistics.
            raise
    return process.returncode
