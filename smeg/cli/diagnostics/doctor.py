"""Implements `smeg-cli doctor`, which checks this host, its configuration and its daemon for problems."""

from collections import Counter
from pathlib import Path

import click

from smeg.cli.output import coloured, print_message, runnable, sanitise
from smeg.cli.parameters import config_option
from smeg.cli.program import UNHEALTHY, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.doctor.run import Checkup, run_checks

_COLOURS = {"good": "green", "warning": "yellow", "wrong": "red", "unknown": "blue"}


@click.command()
@config_option
@with_settings
def doctor(settings: CliSettings, config_file: Path | None) -> int:
    """Check this host for problems that affect a mesh.

    The command checks WireGuard, IPv6, forwarding, ports, the clock, the MTU, the firewall, DNS and versions, and says
    how to fix what is wrong. It changes nothing, and works without smeg-node. As root it can check more. The exit
    status is 3 if something is wrong; warnings do not count.
    """
    result = run_checks(settings.ask, config_file)
    settings.show(result, _show_checks)
    return 0 if result["healthy"] else UNHEALTHY


def _show_checks(result: Checkup) -> None:
    width = max(len(row["check"]) for row in result["checks"])
    indent = " " * len(f"{'':7}  {'':{width}}  ")
    for row in result["checks"]:
        state = coloured(f"{row['state']:7}", _COLOURS[row["state"]])
        lines = [sanitise(line) for line in row["message"].split("\n")]
        print_message(lines[0], f"{state}  {row['check'].ljust(width)}  ")
        for line in lines[1:]:
            print_message(line, indent)
        if row["hint"] and row["state"] != "good":
            print_message(sanitise(runnable(row["hint"])), f"{indent}{coloured('fix', 'cyan')}: ")
    counts = Counter(row["state"] for row in result["checks"])
    click.echo("\n" + ", ".join(f"{counts[state]} {state}" for state in _COLOURS if counts[state]))
