"""Reads and writes `short-names.json`, which pins what each single-label host name refers to on this host.

The first binding of a name wins, so that members and LAN hosts cannot hijack each other (`smeg/names/short_names.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import orjson

from smeg.edges.disk.files import PRIVATE_FILE, store_errors, write_file
from smeg.problems.daemon import STORE_FAILED

FILE = "short-names.json"
DNS_SERVER_FILE = "short-names-dns.json"
"""Used by the daemon's DNS server if the hosts file already uses `FILE`."""


def read_bindings(path: Path) -> dict[str, str]:
    """Empty if there is no file. Unknown fields are ignored. Raises `LocalError` (`store-failed`)."""
    with store_errors(f"read {path}"):
        try:
            fields = orjson.loads(path.read_bytes())
        except FileNotFoundError:
            return {}
        except ValueError:
            fields = None
    match fields:
        case {"names": dict(names)} if all(isinstance(target, str) for target in names.values()):
            return names
    raise STORE_FAILED.error(f"{path} is damaged", "rewritten")


def write_bindings(path: Path, bindings: Mapping[str, str]) -> None:
    """Raises `LocalError` (`store-failed`)."""
    write_file(path, orjson.dumps({"names": bindings}, option=orjson.OPT_SORT_KEYS) + b"\n", PRIVATE_FILE)
