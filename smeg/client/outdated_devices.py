"""Finds the devices that need a new file because of a change.

The daemon decides what is outdated. This only compares its answers from before and after the change.
"""

import shlex
from collections.abc import Sequence

from smeg.commands.declaration import Ask
from smeg.commands.devices import LIST_DEVICES
from smeg.commands.members import DeviceRow
from smeg.errors import Problem, SmegError, suppress_codes

UNCHECKED = "files-unchecked"
_MAX_NAMES = 10


def list_devices(ask: Ask, mesh: str) -> list[DeviceRow]:
    with suppress_codes("mesh-not-ready"):  # The mesh is being joined.
        return ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    return []


def outdated_since(ask: Ask, mesh: str, before: Sequence[DeviceRow], *, names_mesh: bool = False) -> Problem | None:
    """`before` is from `list_devices`. With `names_mesh`, the hint's command has MESH."""
    if not before:
        return None
    try:
        listed = ask(LIST_DEVICES({"mesh": mesh}))
    except SmegError as error:  # The change itself has succeeded.
        return Problem(UNCHECKED, f"cannot tell whether a device needs a new file: {error.problem.message}")

    old_reasons = {row["wireguard"]: set(row["outdated"]) for row in before}
    existing = (row for row in listed["devices"] if row["wireguard"] in old_reasons)
    names = sorted(row["name"] for row in existing if set(row["outdated"]) - old_reasons[row["wireguard"]])
    if not names:
        return None
    return _needs_file(names, listed["mesh"]["name"] if names_mesh else None)


def _needs_file(names: list[str], mesh: str | None) -> Problem:
    named = ", ".join(names[:_MAX_NAMES])
    if len(names) > _MAX_NAMES:
        named += f" and {len(names) - _MAX_NAMES} more in `smeg-cli device list`"
    verb, name = ("needs", names[0]) if len(names) == 1 else ("need", "NAME")
    command = shlex.join(["smeg-cli", "device", "renew", *([mesh] if mesh else []), name])
    hint = f"run `{command}` on the device's peer or an admin"
    return Problem("device-outdated", f"{named} {verb} a new file for this", hint)
