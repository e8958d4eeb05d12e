"""Holds the global options of smeg-cli, and applies them when it sends a request or prints a result."""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import click
import orjson

from smeg.commands.declaration import Call, Fields
from smeg.errors import LocalError

TABLE = "table"
MACHINE_FORMATS = ("json", "yaml")
FORMATS = (TABLE, *MACHINE_FORMATS)
DAEMON_ABSENT = frozenset({"daemon-not-running", "daemon-stopped", "daemon-stopping", "not-ready", "timeout"})
"""The error codes which mean that the daemon is not running, or is still starting."""
_NOT_LISTENING = ("daemon-not-running", "down")
_DEFAULT_TIMEOUT_SECONDS = 10.0


class DaemonClient(Protocol):
    def ask[R: Fields](self, call: Call[R], /) -> R: ...


@dataclass(slots=True)
class CliSettings:
    """The values of the shared options, which may come before the command or after it."""

    socket: Path | None = None
    json: bool = False
    format: str | None = None
    """One of `FORMATS`, or one of the command's own formats. None is the command's default."""
    timeout: float | None = None
    """The value of `--timeout`, in seconds."""
    mesh: str | None = None
    """The mesh that the user has named, or that was found from a machine."""
    has_one_mesh: bool = False
    """Whether the command has found that this node is in at most one mesh."""
    has_asked: bool = False
    """Whether the command has sent a request, and a daemon was there to receive the last one."""
    is_undelivered: bool = False
    """Whether the command has shown a result with `delivered: false`. Then nothing is reported as done."""

    def timeout_or(self, default: float) -> float:
        return default if self.timeout is None else self.timeout

    @property
    def machine_format(self) -> str | None:
        if self.json:
            return "json"
        return self.format if self.format in MACHINE_FORMATS else None

    @property
    def can_ask(self) -> bool:
        """Whether a user at a terminal can answer a question."""
        return sys.stdin.isatty() and sys.stderr.isatty() and self.machine_format is None

    @property
    def hints_may_need_mesh(self) -> bool:
        # Finding out takes a request, and a command that works without the daemon must not contact it for a hint.
        return self.has_asked and not self.has_one_mesh

    @property
    def control_socket(self) -> Path:
        from smeg.edges.control import default_socket

        return self.socket or default_socket()

    def ask[R: Fields](self, call: Call[R], /, timeout: float = _DEFAULT_TIMEOUT_SECONDS) -> R:
        """Send a command to the daemon, and return its response. Without --timeout, waits for `timeout` seconds or the
        command's own timeout, whichever is longer. Raises `SmegError`."""
        # Imported late: ZeroMQ is slow to import, and `--help` does not need it.
        from smeg.edges.control import send

        self.has_asked = True
        try:
            return send(self.control_socket, call, self.timeout_or(max(timeout, call.timeout_seconds)))
        except LocalError as error:
            self.has_asked = error.problem.code not in _NOT_LISTENING
            raise

    def show[R: Fields](self, result: R, view: Callable[[R], None]) -> None:
        self.is_undelivered |= result.get("delivered") is False
        if self.machine_format is None:
            view(result)
        else:
            self.write(result)

    def show_text(self, field: str, text: str) -> None:
        """Print `text` verbatim or, in a machine-readable format, as the object `{field: text}`."""
        self.show({field: text}, lambda _: click.echo(text, nl=False))

    def write(self, content: object) -> None:
        click.echo(serialise(content, self.machine_format or "json"), nl=False)


def serialise(content: object, machine_format: str) -> bytes:
    """`content` in one of `MACHINE_FORMATS`, with a final newline."""
    if machine_format == "json":
        return orjson.dumps(content, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    # Imported late: it would add a tenth to the run time of every command.
    import yaml

    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    return yaml.dump(content, Dumper=dumper, sort_keys=False, allow_unicode=True, width=1000).encode()
