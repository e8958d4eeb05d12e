"""Measures what a daemon holds. Everything is read from `/proc`, so measuring starts no process and wakes no daemon."""

import os
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from tests.helpers.nodes import Node
from tests.soak.growth import FEWEST_SAMPLES, keeps_growing, quarters
from tests.soak.story import Story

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


class Samples:
    """The measurements of one run."""

    def __init__(self, story: Story) -> None:
        self._story = story
        self._series: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
        """By machine and figure."""

    def take(self, node: Node) -> None:
        figures = measure(node)
        self._story.tell(f"  {node.name}: " + " ".join(f"{figure}={value}" for figure, value in figures.items()))
        for figure, value in figures.items():
            self._series[node.name, figure].append(value)

    def check_growth(self) -> None:
        if min(map(len, self._series.values())) < FEWEST_SAMPLES:
            self._story.tell(f"growth is not judged, because that takes {FEWEST_SAMPLES} samples")
            return
        growing = []
        for (machine, figure), series in self._series.items():
            line = f"{figure} of {machine}, by quarters of the run: {', '.join(f'{q:g}' for q in quarters(series))}"
            self._story.tell(line)
            if keeps_growing(series, ALLOWANCES[figure]):
                growing.append(line)
        assert not growing, "\n".join(["these figures keep growing:", *growing])
