"""Reads and writes `exit.nft` and `exit.nft.lifted`: the kill switch as an `nft` script.

The first line is a comment that repeats `exit.json`. It shows whether `smeg-cli exit use` has caused the kill switch,
or the configuration. So it also proves that `exit.json` has existed. Releases up to 1.6 write no such comment.
"""

import os
import re
from pathlib import Path
from typing import Literal, NamedTuple

from smeg.edges.disk.exit_override import encode_exit_override, parse_exit_override
from smeg.edges.disk.loader import load, remove, save
from smeg.edges.disk.state_files import KILL_SWITCH, StateFile
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace

KillSwitchStep = Literal["lift", "remove", "rearm", "restore-routing"]
"""A step that `smeg-node --kill-switch` takes for `smeg-cli` while no daemon runs."""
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


def load_kill_switch(folder: Path, file: StateFile = KILL_SWITCH) -> tuple[SavedKillSwitch | None, Damage | None]:
    return load(folder, file, _parse)


def save_kill_switch(folder: Path, saved: SavedKillSwitch, file: StateFile = KILL_SWITCH) -> None:
    """Raises `LocalError` (`store-failed`)."""
    comment = b""
    if saved.override:
        # `turned_off` is free text, and does not apply while there is a kill switch.
        comment = _COMMENT + encode_exit_override(replace(saved.override, turned_off=""))
    save(folder, file, _parse, comment + saved.script.encode())


def delete_kill_switch(folder: Path, file: StateFile = KILL_SWITCH) -> None:
    """Raises `LocalError` (`store-failed`)."""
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
