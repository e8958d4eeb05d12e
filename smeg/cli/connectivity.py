"""`smeg-cli ping` and `converge`: test whether a node answers, and whether other members have this node's changes."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import click

from smeg.cli.parameters import NODE, Whole, mesh_argument
from smeg.cli.polling import poll_for
from smeg.cli.program import FAILED, UNHEALTHY, report, with_settings
from smeg.cli.routes import show_path
from smeg.cli.settings import CliSettings
from smeg.cli.tables import names_of, rows_of
from smeg.edges.system.pings import echoes
from smeg.errors import LocalError

CONVERGE_INTERVAL_SECONDS = 0.25
STABLE_ANSWERS = 4
"""The number of equal results in a row that are required. A change that was just made may not show in the first one."""
MAX_PINGED = 8
"""The most members that `up` and `rotate-key` ping."""
_SUMMARY = re.compile(r"(\d+) packets transmitted, (\d+) received")
_TIMES = re.compile(r"= ([\d.]+)/([\d.]+)/([\d.]+)/")


@click.command()
@click.argument("node", type=NODE)
@click.option("--count", type=Whole(1, 10000), default=3, show_default=True, help="How many packets to send.")
@with_settings
def ping(settings: CliSettings, node: str, count: int) -> int:
    """Ping a member or address, and show the path to it.

    The path is shown as by `smeg-cli why`. The exit status is 1 if there is no answer.
    """
    path = settings.ask("why", {"destination": node})
    if settings.machine_format is None:
        show_path(path)
        command = _ping_command(path, count)
        click.echo()
        return FAILED if subprocess.run(command, check=False).returncode else 0
    result = ping_along(path, count)
    settings.write(result)
    return 0 if result["received"] else FAILED


def ping_along(path: Mapping[str, Any], count: int) -> dict[str, Any]:
    """The answer of `why`, and the result of pinging its destination `count` times. Raises `LocalError`: `no-ping`,
    `not-reached`."""
    done = subprocess.run(_ping_command(path, count), capture_output=True, check=False)
    return {**path, **parse_ping_summary(done.stdout.decode(errors="replace"))}


def _ping_command(path: Mapping[str, Any], count: int) -> list[str]:
    # A path with steps is tried even if its first tunnel was silent, because the tunnel may work again.
    if path.get("reached") is not True and not path.get("steps"):
        message = f"there is no path to {path.get('name') or path.get('destination')}: {path.get('problem')}"
        raise LocalError("not-reached", message, "run `smeg-cli doctor` to check this host")
    program = shutil.which("ping")
    if program is None:
        raise LocalError("no-ping", "the program ping is not installed", "on Debian: `apt install iputils-ping`")
    return [program, "-n", "-c", str(count), "-W", "2", str(path.get("destination"))]


def parse_ping_summary(output: str) -> dict[str, Any]:
    """Parse the summary that ping prints: the number of packets, and the times in milliseconds, or None if no packet
    came back."""
    counts = _SUMMARY.search(output)
    times = _TIMES.search(output)
    return {
        "sent": int(counts[1]) if counts else 0,
        "received": int(counts[2]) if counts else 0,
        "least_ms": float(times[1]) if times else None,
        "mean_ms": float(times[2]) if times else None,
        "most_ms": float(times[3]) if times else None,
    }


def ping_all(addresses: Mapping[str, str], timeout: float, source: str = "::") -> list[str]:
    """Send one echo request to each address, all at once. `addresses` is by name. Returns the names that answered."""
    with ThreadPoolExecutor(MAX_PINGED) as pool:
        times = pool.map(lambda address: echoes(address, timeout, source), addresses.values())
        return [name for name, seconds in zip(addresses, times, strict=True) if seconds is not None]


class ConvergenceCheck:
    """Decides from consecutive answers of `converge` whether the members agree."""

    def __init__(self) -> None:
        self._equal_answers = 0
        self._digest: object = None

    def is_stable(self, answer: Mapping[str, Any]) -> bool:
        """Count the next answer. Returns whether the members have agreed on one digest for `STABLE_ANSWERS`."""
        if answer.get("converged") is not True:
            self._equal_answers = 0
        elif answer.get("digest") == self._digest:
            self._equal_answers += 1
        else:
            self._equal_answers = 1
        self._digest = answer.get("digest")
        return self._equal_answers >= STABLE_ANSWERS


@click.command()
@mesh_argument
@click.option("--wait", is_flag=True, help="Wait until they have them, for at most --timeout (default: 60s).")
@with_settings
def converge(settings: CliSettings, mesh: str, wait: bool) -> int:
    """Check whether other members have this node's changes.

    This node compares its copy of the mesh with those of the members it exchanges heartbeats with: eight for a peer,
    two for a client. In a larger mesh, changes spread to the rest at the same time, but those are not checked. The exit
    status is 3 if a member is out of date or none answers.
    """
    timeout = settings.timeout_or(60.0)
    check = ConvergenceCheck()
    for _ in poll_for(timeout, CONVERGE_INTERVAL_SECONDS):
        answer = settings.ask("converge", {"mesh": mesh})
        if check.is_stable(answer) or not wait:
            break
    else:
        names = names_of(rows_of(answer, "lacking")) or "no member answers"
        hint = f"see `smeg-cli members {mesh}`, or wait longer with --timeout"
        raise LocalError("not-converged", f"some members are still out of date after {timeout:g} s: {names}", hint)
    settings.show(answer, _show_convergence)
    return 0 if answer.get("converged") is True else UNHEALTHY


def _show_convergence(answer: Mapping[str, Any]) -> None:
    checked, alive, agreeing = answer.get("heard"), answer.get("alive"), answer.get("agreeing")
    unchecked_note = (
        "" if answer.get("whole") is True else f"; {alive} members are alive, and the rest were not checked"
    )
    if answer.get("converged") is True:
        report("done", f"all {checked} members that were checked are up to date{unchecked_note}")
        return
    report("lacking", f"{agreeing} of {checked} members that were checked are up to date{unchecked_note}")
    for row in rows_of(answer, "lacking"):
        report("lacking", str(row.get("name")))
