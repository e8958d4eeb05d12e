"""All commands, for those who get a request by its name. The command line imports only the topics that it needs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from smeg.commands import (
    admins,
    details,
    devices,
    exits,
    invitations,
    members,
    meshes,
    names,
    node,
    profile,
    routes,
    rules,
    shares,
)
from smeg.commands.declaration import Command
from smeg.errors import LocalError

_TOPICS = (node, meshes, members, details, invitations, admins, profile, devices, routes, exits, shares, names, rules)
COMMANDS: tuple[Command[Any, Any], ...] = tuple(
    each for topic in _TOPICS for each in vars(topic).values() if isinstance(each, Command)
)
READ_ONLY_COMMANDS = frozenset(each.name for each in COMMANDS if each.access == "viewers")
"""The names of the commands for users with read-only access."""


def find(name: str, arguments: Mapping[str, object]) -> Command[Any, Any]:
    """The command of a request. Raises `LocalError` (`unknown-command`)."""
    named = [
        each for each in COMMANDS if each.name == name and (not each.selected_by or arguments.keys() & each.selected_by)
    ]
    if not named:
        raise LocalError("unknown-command", f"smeg-node does not know the command {name!r}")
    return max(named, key=lambda each: len(each.selected_by))
