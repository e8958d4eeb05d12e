"""Boots a guest, runs one command in it as root, and passes on the command's output and exit status.

The guest sees all files of this machine, and keeps its changes in memory. Only what it writes to the repository's
`build/` stays. It has no network but the one that the command makes. `init.sh` is its first process.
"""

import os
import re
import shlex
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from tests.kernel.debian import NoGuestError

INIT = Path(__file__).with_name("init.sh")
LAPTOP = Path(__file__).with_name("laptop.sh")
"""Put before a command, this sets the guest up like a developer's laptop."""
BUILD = Path(__file__).parents[2] / "build"
MEMORY_MIB = 4096
_PASSED_ON = re.compile(r"PATH|HOME|XDG_CACHE_HOME|LANG|CI|COLUMNS|PYTHONPATH|PYTHONUNBUFFERED|(SMEG|PYTEST)_\w+")
"""The variables that the command inherits."""

Boot = Callable[[Path, Path], list[str]]
"""Returns the command that boots a kernel. It gets the two folders that the guest may write to: one for this run, and
`BUILD`."""


def run_in_guest(boot: Boot, argv: Sequence[str], write: Callable[[bytes], object], seconds: float) -> int:
    """Returns the exit status of the command. Raises `NoGuestError` if the guest ends before the command, or is still
    running after so many of this machine's seconds."""
    BUILD.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="guest-") as name:
        exchange = Path(name)
        (exchange / "scratch").mkdir()
        (exchange / "command").write_text(_script(argv))
        (exchange / "output").touch()
        # The kernel aborts when its first process ends. It also ends when this process does.
        limits = ["timeout", "--kill-after=5", f"{seconds:.0f}", "prlimit", "--core=0"]
        with (exchange / "console").open("wb") as console, (exchange / "output").open("rb") as output:
            kernel = subprocess.Popen(
                ["setpriv", "--pdeathsig=TERM", *limits, *boot(exchange, BUILD)],
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            try:
                while kernel.returncode is None:
                    with suppress(subprocess.TimeoutExpired):
                        kernel.wait(0.2)
                    write(output.read())
            finally:
                kernel.terminate()
                kernel.wait()
        if (exchange / "status").exists():
            return int((exchange / "status").read_text())
        what = f"was still running after {seconds:.0f} s" if kernel.returncode == 124 else "ended before the command"
        last_lines = "\n".join((exchange / "console").read_text(errors="replace").splitlines()[-40:])
        raise NoGuestError(f"the guest {what}. The last lines of its console:\n{last_lines}")


def _script(argv: Sequence[str]) -> str:
    variables = [f"{name}={value}" for name, value in os.environ.items() if _PASSED_ON.fullmatch(name)]
    return f"cd {shlex.quote(os.getcwd())} && exec {shlex.join(['env', '-i', *variables, *argv])}\n"
