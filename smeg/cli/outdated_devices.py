"""Tells the user which devices need a new file because of the command that has just run.

The daemon decides what is outdated. This only compares its answers from before and after the command.
"""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.commands.devices import LIST_DEVICES
from smeg.commands.members import DeviceRow
from smeg.commands.meshes import LIST_MESHES
from smeg.errors import SmegError, suppress_codes

_MAX_NAMES = 10


@contextmanager
def noting_outdated_devices(settings: CliSettings, mesh: str | None = None) -> Iterator[None]:
    """Print a note if the block outdates files of devices in `mesh`, by default in any mesh. Raises `SmegError`."""
    if settings.machine_format is not None:
        yield
        return
    meshes = [mesh] if mesh else _mesh_ids(settings)
    before = {each: rows for each in meshes if (rows := _devices(settings, each))}
    yield
    for each, old_rows in before.items():
        try:
            listed = settings.ask(LIST_DEVICES({"mesh": each}))
        except SmegError as error:  # The command itself has succeeded.
            report("warning", f"cannot tell whether a device needs a new file: {error.problem.message}")
            continue
        if names := _newly_outdated(old_rows, listed["devices"]):
            _report(names, listed["mesh"]["name"] if len(meshes) > 1 else None)


def _mesh_ids(settings: CliSettings) -> list[str]:
    with suppress_codes("unknown-command"):
        return [row["id"] for row in settings.ask(LIST_MESHES({}))["meshes"]]
    return []


def _devices(settings: CliSettings, mesh: str) -> list[DeviceRow]:
    with suppress_codes("unknown-command", "mesh-not-ready"):  # An older daemon, or a mesh that is being joined.
        return settings.ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    return []


def _newly_outdated(old_rows: list[DeviceRow], new_rows: list[DeviceRow]) -> list[str]:
    old_reasons = {row["wireguard"]: set(row["outdated"]) for row in old_rows}
    existing = (row for row in new_rows if row["wireguard"] in old_reasons)
    return sorted(row["name"] for row in existing if set(row["outdated"]) - old_reasons[row["wireguard"]])


def _report(names: list[str], mesh: str | None) -> None:
    named = ", ".join(names[:_MAX_NAMES])
    if len(names) > _MAX_NAMES:
        named += f" and {len(names) - _MAX_NAMES} more in `smeg-cli device list`"
    verb, name = ("needs", names[0]) if len(names) == 1 else ("need", "NAME")
    command = shlex.join(["smeg-cli", "device", "renew", *([mesh] if mesh else []), name])
    report("note", f"{named} {verb} a new file for this; run `{command}` on the device's peer or an admin")
