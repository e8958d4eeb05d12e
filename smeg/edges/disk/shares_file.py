"""Reads and writes `shares.json`: the subnets that this host shares with the mesh, as set by `smeg-cli share`."""

from __future__ import annotations

from pathlib import Path

import orjson

from smeg.edges.disk.files import PRIVATE_FILE, ensure_private_folder, write_file
from smeg.model.routes.local_shares import LocalShares, read_local_shares

_FILE = "shares.json"


def read_shares_file(folder: Path) -> LocalShares:
    """A missing, unreadable or damaged file counts as no shared subnets, until the next `share` replaces it.

    This fails closed. Raising would keep the daemon from starting, and so cut off the access needed for a repair."""
    try:
        return read_local_shares(orjson.loads((folder / _FILE).read_bytes()))
    except (OSError, ValueError):
        return LocalShares()


def write_shares_file(folder: Path, shared: LocalShares) -> None:
    """Raises `LocalError` (`store-failed`, `folder-exposed`)."""
    ensure_private_folder(folder)
    write_file(folder / _FILE, orjson.dumps(shared.fields()) + b"\n", PRIVATE_FILE)
