"""Collects all commands, so that the daemon and the API can look one up by name.

smeg-cli does not import this module: to start quickly, it loads only the declarations that it needs.
"""

from collections.abc import Mapping
from typing import Any

from smeg.commands import (
    admins,
    alerts,
    bridges,
    connections,
    details,
    devices,
    exits,
    invitations,
    member_report,
    members,
    meshes,
    names,
    node,
    owners,
    profile,
    recovery,
    routes,
    rules,
    setup,
    shares,
)
from smeg.commands.declaration import Command
from smeg.errors import LocalError

_MODULES = (
    node,
    meshes,
    members,
    owners,
    details,
    member_report,
    invitations,
    admins,
    recovery,
    profile,
    devices,
    routes,
    exits,
    shares,
    bridges,
    names,
    rules,
    setup,
    connections,
    alerts,
)
COMMANDS: tuple[Command[Any, Any], ...] = tuple(
    each for module in _MODULES for each in vars(module).values() if isinstance(each, Command)
)
READ_ONLY_COMMANDS = frozenset(each.name for each in COMMANDS if each.access == "viewers")
"""The names of the commands for users with read-only access."""


def find(name: str, arguments: Mapping[str, object]) -> Command[Any, Any]:
    """The command for a request; if several share the name, the one whose `selected_by` arguments are present. Raises
    `LocalError` (`unknown-command`)."""
    same_name = (each for each in COMMANDS if each.name == name)
    matches = [each for each in same_name if not each.selected_by or arguments.keys() & each.selected_by]
    if not matches:
        raise LocalError("unknown-command", f"smeg-node does not know the command {name!r}")
    return max(matches, key=lambda each: len(each.selected_by))
