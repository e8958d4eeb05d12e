"""The records that `write.py` has made of each release."""

from __future__ import annotations

import json
import lzma
from pathlib import Path
from typing import Any

RELEASES: dict[int, dict[str, Any]] = {
    number: json.loads(lzma.decompress(Path(__file__).with_name(f"release-{number}.json.xz").read_bytes()))
    for number in (1, 2)
}


def each(part: str) -> list[tuple[int, str]]:
    """Pairs of a release number and a name, for every name in this part of the release's record."""
    return [(number, name) for number, kept in RELEASES.items() for name in kept[part]]


def put_state(number: int, name: str, folder: Path) -> None:
    """Restore the state folder that the host `name` had in this release."""
    folder.mkdir(mode=0o700)
    for relative, content in RELEASES[number]["states"][name].items():
        path = folder / relative
        for parent in reversed(path.relative_to(folder).parents[:-1]):
            (folder / parent).mkdir(mode=0o700, exist_ok=True)
        path.write_bytes(bytes.fromhex(content))
        path.chmod(0o600)
