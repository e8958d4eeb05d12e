"""Pings a destination to which the daemon knows a path."""

from __future__ import annotations

import re
import shutil
import subprocess
from typing import TypedDict

from smeg.commands.routes import Trace
from smeg.edges.system.commands import untranslated
from smeg.errors import LocalError

_SUMMARY = re.compile(r"(\d+) packets transmitted, (\d+) received")
_TIMES = re.compile(r"= ([\d.]+)/([\d.]+)/([\d.]+)/")


class PingSummary(TypedDict):
    sent: int
    received: int
    least_ms: float | None
    mean_ms: float | None
    most_ms: float | None


class Pinged(Trace, PingSummary):
    pass


def ping_along(path: Trace, count: int) -> Pinged:
    """The answer of `why`, and the result of pinging its destination `count` times. Raises `LocalError`: `no-ping`,
    `not-reached`."""
    done = subprocess.run(ping_command(path, count), capture_output=True, check=False, env=untranslated())
    return {**path, **parse_ping_summary(done.stdout.decode(errors="replace"))}


def ping_command(path: Trace, count: int) -> list[str]:
    # A path with steps is tried even if its first tunnel was silent, because the tunnel may work again.
    if path.get("reached") is not True and not path.get("steps"):
        message = f"there is no path to {path.get('name') or path.get('destination')}: {path.get('problem')}"
        raise LocalError("not-reached", message, "run `smeg-cli doctor` to check this host")
    program = shutil.which("ping")
    if program is None:
        raise LocalError("no-ping", "the program ping is not installed", "on Debian: `apt install iputils-ping`")
    return [program, "-n", "-c", str(count), "-W", "2", str(path.get("destination"))]


def parse_ping_summary(output: str) -> PingSummary:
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
