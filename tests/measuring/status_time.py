"""Compares the processor time of `smeg-cli status` on a terminal with that of release 5.

Both programs run in turns with the same interpreter, and ask a daemon with prepared answers.
"""

from __future__ import annotations

import os
import pty
import resource
import statistics
import subprocess
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cli.commands import LONG, STATUS
from tests.helpers.canned_daemon import canned_daemon
from tests.released.programs import SOURCES, install, python

RELEASE = 5


def measure(count: int) -> Iterator[tuple[str, str]]:
    with TemporaryDirectory() as name, canned_daemon(Path(name, "run", "control.sock")) as daemon:
        daemon.answers["status"] = STATUS
        folder = Path(name, "release")
        folder.mkdir()
        program = [python(install(RELEASE, folder)), "-c", "from smeg.cli.main import main; main()"]
        command = [*program, "--socket", str(daemon.path), "status"]
        # The first pair compiles the modules.
        pairs = [[_seconds(command, each, folder) for each in (folder / "source", SOURCES)] for _ in range(count + 1)]
    before, now = map(statistics.median, zip(*pairs[1:], strict=True))
    yield f"processor time of status in release {RELEASE}", f"{1000 * before:.0f} ms"
    yield "processor time of status today", f"{1000 * now:.0f} ms"
    yield "ratio", f"{statistics.median(today / release for release, today in pairs[1:]):.2f}"


def _seconds(command: list[str], sources: Path, folder: Path) -> float:
    """Python imports from the working folder first."""
    environment = {"TERM": "xterm", "COLUMNS": "80", "LANG": "C.UTF-8", "PYTHONPYCACHEPREFIX": str(folder / "compiled")}
    terminal, end = pty.openpty()
    try:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, stdout=end, cwd=sources, env=environment, check=True, timeout=LONG)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    finally:
        os.close(terminal)
        os.close(end)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
