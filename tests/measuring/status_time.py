"""Measures the CPU time of `smeg-cli status` on a terminal. It asks a daemon with prepared answers."""

import os
import pty
import resource
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cli.commands import LONG, STATUS
from tests.cli.complete_answers import CompleteAnswers
from tests.helpers.canned_daemon import canned_daemon
from tests.released.programs import SOURCES


def measure(count: int) -> Iterator[tuple[str, str]]:
    with TemporaryDirectory() as name, canned_daemon(Path(name, "run", "control.sock")) as daemon:
        daemon.answers = CompleteAnswers(status=STATUS)
        program = [sys.executable, "-c", "from smeg.cli.main import main; main()"]
        command = [*program, "--socket", str(daemon.path), "status"]
        # The first run compiles the modules.
        _, *runs = (_seconds(command, Path(name, "compiled")) for _ in range(count + 1))
    yield "CPU time of status", f"{1000 * statistics.median(runs):.0f} ms"


def _seconds(command: list[str], bytecode: Path) -> float:
    environment = {"TERM": "xterm", "COLUMNS": "80", "LANG": "C.UTF-8", "PYTHONPYCACHEPREFIX": str(bytecode)}
    terminal, end = pty.openpty()
    try:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, stdout=end, cwd=SOURCES, env=environment, check=True, timeout=LONG)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    finally:
        os.close(terminal)
        os.close(end)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
