"""The values of the options that all commands share, and what they control: the request and the output format."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click
import orjson

from smeg.edges.serving.control import call
from smeg.folders import control_socket, default_folders
from smeg.requests import least_timeout

TABLE = "table"
MACHINES = ("json", "yaml")
"""The output formats for programs."""
FORMATS = (TABLE, *MACHINES)
DAEMON_ABSENT = frozenset({"daemon-not-running", "daemon-stopped", "daemon-stopping", "not-ready", "timeout"})
"""The codes of errors which mean that the daemon does not run, or is still starting."""
_DEFAULT_TIMEOUT_SECONDS = 10.0


@dataclass(slots=True)
class CliSettings:
    """The values of the shared options, which may come before the command or after it."""

    socket: Path | None = None
    json: bool = False
    """The same as the format `json`."""
    format: str | None = None
    """One of `FORMATS`, or one of the command's own formats. None is the command's default."""
    timeout: float | None = None
    """The value of `--timeout`, in seconds."""

    def timeout_or(self, default: float) -> float:
        return default if self.timeout is None else self.timeout

    @property
    def machine_format(self) -> str | None:
        """`json` or `yaml` if the output is for a program, None if it is for a person."""
        if self.json:
            return "json"
        return self.format if self.format in MACHINES else None

    def ask(
        self, command: str, arguments: Mapping[str, Any], timeout: float = _DEFAULT_TIMEOUT_SECONDS
    ) -> dict[str, Any]:
        """Send a command to the daemon, and return its result. Waits for --timeout, or else `timeout` seconds. Raises
        `SmegError`."""
        path = self.socket or default_socket()
        return call(path, command, arguments, self.timeout_or(max(timeout, least_timeout(command, arguments))))

    def show(self, result: Mapping[str, Any], view: Callable[[Mapping[str, Any]], None]) -> None:
        """Print a result: unchanged with --json or --format, and otherwise with `view`."""
        if self.machine_format is None:
            view(result)
        else:
            self.write(result)

    def show_text(self, field: str, text: str) -> None:
        """Print a text unchanged, or for a program as an object with this one field."""
        self.show({field: text}, lambda _: click.echo(text, nl=False))

    def write(self, content: object) -> None:
        """Print a value as JSON or YAML, depending on the options."""
        if self.machine_format == "yaml":
            write_yaml(content)
        else:
            write_json(content)


def only_set(**arguments: object) -> dict[str, Any]:
    """The optional arguments of a request that are not empty. The daemon has defaults for the others."""
    return {name: value for name, value in arguments.items() if value}


def default_socket() -> Path:
    """The socket of this user's daemon, or of root's daemon if only that exists."""
    own = control_socket(default_folders(os.geteuid() == 0, os.environ)[1])
    of_root = control_socket(default_folders(True, {})[1])
    return of_root if not own.exists() and of_root.parent.exists() else own


def write_json(content: object) -> None:
    click.echo(orjson.dumps(content, option=orjson.OPT_INDENT_2))


def write_yaml(content: object) -> None:
    # Few calls need YAML, and loading it would add a tenth to the time of all others.
    import yaml

    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    click.echo(yaml.dump(content, Dumper=dumper, sort_keys=False, allow_unicode=True, width=1000), nl=False)
