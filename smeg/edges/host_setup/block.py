"""Lifts and restores the block of an exit while the machine is down. The choice of the exit stays as it is.

The block is restored as at boot, from the table that the daemon has saved. `folder` is the state folder, and the
functions have to run as its owner.
"""

from __future__ import annotations

from pathlib import Path

from smeg.edges.disk.keyfiles import PRIVATE_FILE, system_calls, write_file
from smeg.edges.disk.links import refuse_link
from smeg.edges.firewalls.nftables import TIMEOUT_SECONDS
from smeg.edges.host_setup.keeper import BOOT_FILE, stop_keeping_in
from smeg.edges.host_setup.settings import remove_file
from smeg.edges.host_setup.tables import keeps_in
from smeg.edges.system.commands import run
from smeg.errors import LocalError

LIFTED_FILE = "exit.nft.lifted"
"""The saved table while the block is lifted. Nothing loads a file of this name."""


def lift_block(folder: Path) -> bool:
    """Returns whether a block was saved for the next boot. Raises `LocalError`."""
    table = _read(folder / BOOT_FILE)
    if table is not None:
        write_file(folder / LIFTED_FILE, table, PRIVATE_FILE)
    stop_keeping_in(folder)
    return table is not None


def restore_block(folder: Path) -> bool:
    """Returns whether the block was lifted. Does nothing on a host that uses no exit. Raises `LocalError`."""
    lifted = _read(folder / LIFTED_FILE)
    table = lifted or _read(folder / BOOT_FILE)
    if table is None:
        return False
    if not keeps_in() and (error := run(["nft", "-f", "-"], table.decode(errors="replace"), TIMEOUT_SECONDS).error):
        hint = "to go on without the exit, run `smeg-cli exit off`"
        raise LocalError("block-failed", f"cannot block the traffic that bypasses the exit: {error}", hint)
    if lifted is not None:
        write_file(folder / BOOT_FILE, lifted, PRIVATE_FILE)
        remove_file(folder / LIFTED_FILE)
    return lifted is not None


def _read(file: Path) -> bytes | None:
    refuse_link(file)
    with system_calls(f"read {file}"):
        return file.read_bytes() if file.exists() else None
