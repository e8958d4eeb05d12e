"""Compares a version of smegmesh with that of this process."""

import re
from functools import lru_cache

from smeg import __version__


def is_older_version(version: str, than: str = __version__) -> bool:
    """An empty version is unknown, and so not older."""
    return bool(version) and _parse(version) < _parse(than)


def is_at_least(version: str, lowest: str) -> bool:
    return bool(version) and not is_older_version(version, lowest)


@lru_cache(maxsize=64)
def _parse(version: str) -> tuple[int, ...]:
    """Major, minor and patch. A suffix such as `rc1` is ignored."""
    return tuple(map(int, re.findall("[0-9]+", version)[:3]))
