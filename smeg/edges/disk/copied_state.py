"""Moves the keys and meshes of a state folder aside, when they are a clone's or a backup replaces them."""

from __future__ import annotations

from itertools import count
from pathlib import Path

from smeg.edges.disk.backup import MESHES
from smeg.edges.disk.document_table import DATABASE
from smeg.edges.disk.keyfiles import ensure_private_folder, store_errors
from smeg.edges.disk.last_host import forget_host
from smeg.edges.disk.symlinks import refuse_link


def set_aside(folder: Path) -> Path:
    """Move them to a new folder `copy-N` in the state folder, and return its path. Raises `LocalError`.

    The meshes are moved first. After a crash, the next daemon then finds unused keys that may be another host's, and
    generates new ones."""
    aside = next(path for number in count(1) if not ((path := folder / f"copy-{number}") / MESHES).exists())
    with store_errors(f"move the state to {aside}"):
        refuse_link(aside)
        ensure_private_folder(aside)
        forget_host(folder)
        for path in (folder / MESHES, folder / "identity.key", folder / "curve.key", *folder.glob(f"{DATABASE}*")):
            if path.exists():
                path.rename(aside / path.name)
    return aside
