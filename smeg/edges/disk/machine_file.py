"""Reads and writes `machine.json`: the machine that the keys in the state folder belong to."""

import hmac
import re
import socket
from pathlib import Path

import msgspec
from msgspec import Struct

from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import MACHINE
from smeg.model.storage.machine import HOURS_UNTIL_ADOPTION, Machine, MachineChange
from smeg.problems.kind import without_surrogates

MACHINE_ID = Path("/etc/machine-id")
_VALID_ID = re.compile(rb"[0-9a-f]{32}")
"""In an image, the file is empty or says `uninitialized`."""


class _Saved(Struct, frozen=True):
    machine: Machine
    hours_alone: int = 0


def this_machine(id_file: Path = MACHINE_ID) -> Machine:
    host_name = without_surrogates(socket.gethostname())
    try:
        machine_id = id_file.read_bytes().strip()
    except OSError:
        return Machine(host_name, None)
    if not _VALID_ID.fullmatch(machine_id):
        return Machine(host_name, None)
    # machine-id(5) calls the id confidential, and asks for a hash that is specific to the application.
    return Machine(host_name, hmac.new(machine_id, b"smegmesh", "sha256").hexdigest())


def compare_machine(folder: Path, current: Machine) -> MachineChange | None:
    """None if nothing has changed. If no machine is saved, `current` is. Raises `LocalError` (`store-failed`)."""
    saved, _ = load(folder, MACHINE, _parse)
    if saved is None:
        save_machine(folder, current)
        return None
    if saved.machine == current:
        return None
    return MachineChange(saved.machine.host_name, current.is_other_than(saved.machine), saved.hours_alone)


def save_machine(folder: Path, current: Machine) -> None:
    """Raises `LocalError` (`store-failed`)."""
    _save(folder, _Saved(current))


def save_hours_alone(folder: Path, current: Machine, hours: int) -> None:
    """From `HOURS_UNTIL_ADOPTION` on, `current` replaces the saved machine. Raises `LocalError` (`store-failed`)."""
    saved, _ = load(folder, MACHINE, _parse)
    if saved is None or hours >= HOURS_UNTIL_ADOPTION:
        save_machine(folder, current)
    else:
        _save(folder, _Saved(saved.machine, hours))


def forget_machine(folder: Path) -> None:
    """The next daemon then saves its own machine. Raises `LocalError` (`store-failed`)."""
    remove(folder, MACHINE, _parse)


def _save(folder: Path, wanted: _Saved) -> None:
    saved, _ = load(folder, MACHINE, _parse)
    if saved != wanted:
        save(folder, MACHINE, _parse, msgspec.json.encode(wanted) + b"\n")


def _parse(data: bytes) -> _Saved:
    try:
        return msgspec.json.decode(data, type=_Saved)
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from error
