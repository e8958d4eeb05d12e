"""Reads and writes `shares.json`: the subnets that this host shares with the mesh, as set by `smeg-cli share`."""

from pathlib import Path

import orjson

from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import SHARES
from smeg.model.routes.local_shares import LocalShares, read_local_shares
from smeg.model.storage.damage import Damage


def load_shares(folder: Path) -> tuple[LocalShares, Damage | None]:
    """Without a usable file, no subnet is shared."""
    shared, damage = load(folder, SHARES, _parse)
    return shared or LocalShares(), damage


def write_shares_file(folder: Path, shared: LocalShares) -> None:
    """Raises `LocalError` (`store-failed`, `folder-exposed`)."""
    ensure_private_folder(folder)
    save(folder, SHARES, _parse, orjson.dumps(shared.fields()) + b"\n")


def _parse(data: bytes) -> LocalShares:
    return read_local_shares(orjson.loads(data))
