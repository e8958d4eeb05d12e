"""Reads and writes `short-names.json`, which pins what each single-label host name refers to on this host.

The first binding of a name wins, so that members and LAN hosts cannot hijack each other (`actors/dns/short_names.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import orjson

from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import DNS_SHORT_NAMES, SHORT_NAMES, StateFile
from smeg.model.storage.damage import Damage
from smeg.util.replacing import replace

FILE = SHORT_NAMES.name
DNS_SERVER_FILE = DNS_SHORT_NAMES.name
"""Used by the daemon's DNS server if the hosts file already uses `FILE`."""


def load_bindings(path: Path) -> tuple[dict[str, str], Damage | None]:
    """Empty without a usable file."""
    bindings, damage = load(path.parent, _row(path), _parse)
    return bindings or {}, damage


def write_bindings(path: Path, bindings: Mapping[str, str]) -> None:
    """Raises `LocalError` (`store-failed`)."""
    save(path.parent, _row(path), _parse, orjson.dumps({"names": bindings}, option=orjson.OPT_SORT_KEYS) + b"\n")


def _row(path: Path) -> StateFile:
    """The two files differ only in their names."""
    return replace(SHORT_NAMES, name=path.name)


def _parse(data: bytes) -> dict[str, str]:
    """Unknown fields are ignored."""
    match orjson.loads(data):
        case {"names": dict(names)} if all(isinstance(target, str) for target in names.values()):
            return names
    raise ValueError("it has no list of names")
