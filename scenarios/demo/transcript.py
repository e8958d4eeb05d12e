"""Runs the demo's commands on its hosts, and prints them with their output in at most 80 columns, also in a pipe."""

import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, TextIO

from scenarios.real.hosts import Host
from scenarios.real.loopback import LoopbackHost
from smeg.cli.wrapping import wrap

STEP_TIMEOUT = 60.0
"""In seconds."""
LOG_LINES = 15
"""Lines of a daemon's log that are shown when something fails."""
_MAX_COLUMNS = 80
_POLL_INTERVAL = 0.25

AnyHost = Host | LoopbackHost


class Failed(Exception):
    """A step of the demonstration failed on a host."""

    def __init__(self, host: AnyHost, what: str) -> None:
        super().__init__(f"{host.name}: {what}")
        self.host = host


def say(text: str, stream: TextIO | None = None) -> None:
    print(wrap(text, _columns()), file=stream, flush=True)


def heading(what: str) -> None:
    say(f"\n# {what}")


def show(host: AnyHost, command: str) -> None:
    print(f"{host.name}$ {command}", flush=True)


def show_and_run(host: AnyHost, argv: Sequence[str], stdin: str | None = None, redirect: str = "") -> str:
    """Print a command, run it, and return its output. `redirect` is only printed. Raises `Failed`."""
    show(host, " ".join(argv) + redirect)
    with failing_as_step(host, " ".join(argv)):
        return host.run(argv, input=stdin).stdout


def show_at_terminal(host: AnyHost, argv: Sequence[str]) -> str:
    """Like `show_and_run`, but the output is what a terminal gets. A pipe would get wide tables and long lines."""
    show(host, " ".join(argv))
    colours = [] if sys.stdout.isatty() else ["NO_COLOR=1"]
    reader, terminal = os.openpty()
    redirected = ["sh", "-c", 'exec "$@" >"$0"', os.ttyname(terminal), "env", f"COLUMNS={_columns()}", *colours, *argv]
    with ThreadPoolExecutor(1) as pool:
        output = pool.submit(_read_and_close, reader)
        try:
            with failing_as_step(host, " ".join(argv)):
                host.run(redirected, timeout=STEP_TIMEOUT)
        finally:
            os.close(terminal)
    return output.result().decode().replace("\r\n", "\n")


def _read_and_close(reader: int) -> bytes:
    output = b""
    with suppress(OSError):  # A pseudo-terminal reports EIO when its last writer has closed it.
        while chunk := os.read(reader, 4096):
            output += chunk
    os.close(reader)
    return output


def _columns() -> int:
    if sys.stdout.isatty():
        return min(shutil.get_terminal_size().columns, _MAX_COLUMNS)
    return _MAX_COLUMNS


@contextmanager
def failing_as_step(host: AnyHost, command: str) -> Iterator[None]:
    """Turns the failure of a host's command into `Failed`."""
    try:
        yield
    except subprocess.CalledProcessError as error:
        raise Failed(host, f"`{command}` failed with status {error.returncode}:\n{error.stderr}") from None
    except subprocess.TimeoutExpired as error:
        raise Failed(host, f"`{command}` did not end within {error.timeout:.0f} s") from None


def ask(host: AnyHost, *words: str) -> dict[str, Any]:
    """The JSON answer of a command that is not shown. After an error, it has only the key `error`."""
    with failing_as_step(host, f"smeg-cli {' '.join(words)}"):
        answer: dict[str, Any] = json.loads(host.run(["smeg-cli", "--json", *words], check=False).stdout or "{}")
    return answer


def members(host: AnyHost, field: str) -> dict[str, str]:
    """One field of each member that `host` knows, by name. Empty while the daemon does not respond."""
    return {row["name"]: row[field] for row in ask(host, "members").get("members", ())}


def sees(host: AnyHost, other: AnyHost, state: str) -> bool:
    return members(host, "state").get(other.name) == state


def succeeds(host: AnyHost, argv: Sequence[str]) -> bool:
    return host.run(argv, check=False).returncode == 0


def wait(host: AnyHost, what: str, condition: Callable[[], bool]) -> None:
    """Poll a condition until it holds, and print how long that took. Raises `Failed` after `STEP_TIMEOUT`."""
    started = time.monotonic()
    print(f"  {what} ", end="", flush=True)
    try:
        wait_silently(host, what, condition)
        print(f"({time.monotonic() - started:.1f} s)", end="")
    finally:
        print(flush=True)


def wait_silently(host: AnyHost, what: str, condition: Callable[[], bool]) -> None:
    """Raises `Failed` after `STEP_TIMEOUT`."""
    deadline = time.monotonic() + STEP_TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise Failed(host, f"waited {STEP_TIMEOUT:.0f} s in vain until {what}")
        time.sleep(_POLL_INTERVAL)


def print_log(host: AnyHost) -> None:
    log = host.folder / "smeg-node.log"
    lines = log.read_text(errors="replace").splitlines() if log.exists() else []
    if lines:
        print(f"\nThe end of {host.name}'s log:", *lines[-LOG_LINES:], sep="\n  ", file=sys.stderr)


def offer_shell(host: AnyHost) -> None:
    """Open a shell on the host if KEEP=1 asks for it."""
    if os.environ.get("KEEP") == "1":
        heading(f"A shell on {host.name}: try `smeg-cli status`. `exit` ends all hosts.")
        if isinstance(host, LoopbackHost):
            say("It shares this machine's files, so do not run `smeg-cli up` there.")
        host.spawn_shell()
