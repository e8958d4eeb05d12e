"""Reads and writes `exit.nft` and `exit.nft.lifted`: the kill switch as an `nft` script.

The first line is a comment that repeats `exit.json`. It shows whether `smeg-cli exit use` has caused the kill switch,
or the configuration. So it also proves that `exit.json` has existed. Releases up to 1.6 write no such comment.

A marker beside the script proves that the script has existed. The settings cannot: they stay the same when the kill
switch is lifted or the service removed, and do not say whether `acceptDefaults` has found an exit node.
"""

import os
import re
from pathlib import Path
from typing import Literal, NamedTuple

from smeg.edges.disk.exit_override import encode_exit_override, parse_exit_override
from smeg.edges.disk.files import PRIVATE_FILE, remove_file, store_errors, sync_folder, write_file
from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import (
    KILL_SWITCH,
    KILL_SWITCH_MARKER,
    LIFTED_KILL_SWITCH,
    LIFTED_KILL_SWITCH_MARKER,
    StateFile,
)
from smeg.edges.disk.symlinks import refuse_link
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace

KillSwitchStep = Literal["lift", "remove", "rearm", "restore-routing"]
"""A step that `smeg-node --kill-switch` takes for `smeg-cli` while no daemon runs."""
_MARKERS = {KILL_SWITCH: KILL_SWITCH_MARKER, LIFTED_KILL_SWITCH: LIFTED_KILL_SWITCH_MARKER}
_COMMENT = b"# exit.json: "
_TABLE = re.compile(r"^table inet \S+ \{\n[^\0]*\}\s*\Z", re.MULTILINE)


class SavedKillSwitch(NamedTuple):
    script: str
    override: ExitOverride | None
    """The contents of `exit.json` when the script was saved."""

    @property
    def includes_files(self) -> bool:
        return "include" in self.script


def is_kill_switch_saved(folder: Path, file: StateFile = KILL_SWITCH) -> bool:
    """Even a damaged file shows that the kill switch is meant to be on."""
    return os.path.exists(folder / file.name)


def is_kill_switch_expected(folder: Path, file: StateFile = KILL_SWITCH) -> bool:
    """Whether this script is saved, or has been lost."""
    if any(is_kill_switch_saved(folder, each) for each in _MARKERS):  # Release 2.0 renames a script without its marker.
        return is_kill_switch_saved(folder, file)
    return os.path.lexists(folder / _MARKERS[file].name)


def load_kill_switch(folder: Path, file: StateFile = KILL_SWITCH) -> tuple[SavedKillSwitch | None, Damage | None]:
    return load(folder, file, _parse, is_kill_switch_expected(folder, file))


def save_kill_switch(folder: Path, saved: SavedKillSwitch, file: StateFile = KILL_SWITCH) -> None:
    """Raises `LocalError` (`store-failed`)."""
    comment = b""
    if saved.override:
        # `turned_off` is free text, and does not apply while there is a kill switch.
        comment = _COMMENT + encode_exit_override(replace(saved.override, turned_off=""))
    save(folder, file, _parse, comment + saved.script.encode())
    if not os.path.lexists(marker := folder / _MARKERS[file].name):
        write_file(marker, b"", PRIVATE_FILE)


def rename_kill_switch(folder: Path, file: StateFile, target: StateFile) -> None:
    """Rename the script and its marker, as far as they exist. Raises `LocalError`."""
    refuse_link(folder / file.name)
    for old, new in ((_MARKERS[file], _MARKERS[target]), (file, target)):
        if os.path.lexists(path := folder / old.name):
            with store_errors(f"rename {path}"):
                path.replace(folder / new.name)
                sync_folder(folder)


def delete_kill_switch(folder: Path, file: StateFile = KILL_SWITCH) -> None:
    """Raises `LocalError` (`store-failed`)."""
    if os.path.lexists(marker := folder / _MARKERS[file].name):
        remove_file(marker)  # First, or a crash would make the script seem lost.
    remove(folder, file, _parse)


def _parse(data: bytes) -> SavedKillSwitch:
    override = None
    if data.startswith(_COMMENT):
        comment, _, data = data.removeprefix(_COMMENT).partition(b"\n")
        override = parse_exit_override(comment)
    script = data.decode()
    saved = SavedKillSwitch(script, override)
    is_complete = _TABLE.search(script) and script.count("{") == script.count("}")
    # No damage produces an `include`. Such a script is not to be rebuilt, but refused.
    if not is_complete and not saved.includes_files:
        raise ValueError("it is not a complete nftables table")
    return saved
