"""Measures what a daemon holds. Everything is read from `/proc`, so measuring starts no process and wakes no daemon."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from tests.nodes import Node

ALLOWANCES = {"memory_kib": 1024, "descriptors": 2, "threads": 1, "files": 1, "files_kib": 256}
"""How much each figure may rise from one quarter of a run to the next."""


def measure(node: Node) -> dict[str, int]:
    """The memory is the daemon's own, without the pages of programs and libraries. The files are in its folders."""
    process = Path(f"/proc/{node.daemon.pid}")
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    sizes = _file_sizes(node.host.folder / "state", node.host.folder.parent / "smegmesh")
    return {
        "memory_kib": sum(int(status[field].split()[0]) for field in ("RssAnon", "VmSwap")),
        "descriptors": len(os.listdir(process / "fd")),
        "threads": int(status["Threads"]),
        "files": len(sizes),
        # SQLite's write-ahead log grows to 4 MiB before it is used again from its beginning.
        "files_kib": sum(size for path, size in sizes.items() if path.name != "state.db-wal") // 1024,
    }


def _file_sizes(*folders: Path) -> dict[Path, int]:
    sizes = {}
    for folder in folders:
        for path in folder.rglob("*"):
            with suppress(FileNotFoundError):
                sizes[path] = path.stat().st_size
    return sizes
