"""Moves the keys and meshes of a state folder aside, if they were cloned or a backup is to replace them."""

from itertools import count
from pathlib import Path

from smeg.edges.disk.files import ensure_private_folder, store_errors
from smeg.edges.disk.last_host import forget_host
from smeg.edges.disk.state_files import BRIDGED, CURVE_KEY, DATABASE, IDENTITY_KEY, MESHES, OLD_STATE
from smeg.edges.disk.symlinks import refuse_link


def set_aside(folder: Path) -> Path:
    """Move the state to a new folder `copy-N` in the state folder, and return its path. Raises `LocalError`.

    The meshes move first, so that after a crash the next daemon finds only unused keys, which it replaces."""
    candidates = (folder / OLD_STATE.name.replace("*", str(number)) for number in count(1))
    target = next(path for path in candidates if not (path / MESHES).exists())
    with store_errors(f"move the state to {target}"):
        refuse_link(target)
        ensure_private_folder(target)
        forget_host(folder)
        keys = (folder / IDENTITY_KEY.name, folder / CURVE_KEY.name)
        for path in (folder / MESHES, folder / BRIDGED.name, *keys, *folder.glob(f"{DATABASE.name}*")):
            if path.exists():
                path.rename(target / path.name)
    return target
