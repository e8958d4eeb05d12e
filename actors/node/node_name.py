"""Handles `rename`, which overrides the node's configured name at runtime, and keeps that name in the state folder."""

from __future__ import annotations

import socket
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from smeg.answers.shared.lookup import node_label
from smeg.commands.node import Renamed, RenameRequest
from smeg.config.configuration import Config, defaults
from smeg.dns_labels import is_label
from smeg.edges.disk.files import PRIVATE_FILE, write_file
from smeg.replacing import replace

_OVERRIDE_FILE = "renamed"
"""Holds the new name, a space, and the name that was configured at the time of `rename`."""


class _Override(NamedTuple):
    name: str
    configured_name: str


def rename(in_force: Config, arguments: RenameRequest, wall: int) -> tuple[Config, Renamed]:
    """`wall` is unused, but all handlers in `overrides.py` have this signature."""
    name, configured = node_label(arguments["name"]), _configured_name(in_force)
    replaces = "" if name == configured else configured
    response = Renamed(name=name, former=in_force.name, replaces=replaces, changed=name != in_force.name)
    return replace(in_force, name=name), response


def save_name(in_force: Config, name: str) -> None:
    write_file(in_force.state_dir / _OVERRIDE_FILE, f"{name} {_configured_name(in_force)}\n".encode(), PRIVATE_FILE)


def effective_name(config: Config) -> str:
    """The name in force, for a `config` as read from its file: the override if it still applies, or else its name."""
    saved = _read_override(config.state_dir)
    return saved.name if saved is not None and _still_applies(saved, configured_name=config.name) else config.name


def delete_superseded_name(config: Config) -> None:
    """Delete an override that `config`, as read from its file, has superseded, so that it cannot come back."""
    if (saved := _read_override(config.state_dir)) is not None and not _still_applies(saved, config.name):
        with suppress(OSError):
            (config.state_dir / _OVERRIDE_FILE).unlink()


def _still_applies(saved: _Override, configured_name: str) -> bool:
    """The later change wins: `rename`, or a new `name` in the configuration. A new host name does not count."""
    name_of_host = defaults(socket.gethostname(), root=True, environ={}).name
    return saved.name != saved.configured_name and configured_name in (saved.configured_name, name_of_host)


def _configured_name(in_force: Config) -> str:
    """The name that this node would have without `rename`."""
    saved = _read_override(in_force.state_dir)
    return saved.configured_name if saved is not None and saved.name == in_force.name else in_force.name


def _read_override(folder: Path) -> _Override | None:
    """None if the file is missing or damaged."""
    with suppress(OSError, ValueError):
        name, configured_name = (folder / _OVERRIDE_FILE).read_text().split()
        return _Override(name, configured_name) if is_label(name) else None
    return None
