"""Reads and compares the version of smegmesh that a member runs, from the member's signed record."""

from __future__ import annotations

import re
from functools import lru_cache

from smeg import __version__
from smeg.documents.records import Record
from smeg.gossip_versions import PROGRAM_VERSIONS, VERSION


def version_of(record: Record) -> str | None:
    """Older records have no version, which is then inferred from their protocol number. None if that fails."""
    return record.version or PROGRAM_VERSIONS.get(record.protocol)


def is_older(record: Record) -> bool:
    """Whether the member runs an older version than this process."""
    return record.protocol < VERSION or (bool(record.version) and _numbers(record.version) < _numbers(__version__))


def is_before(record: Record, version: str) -> bool:
    """Whether the member runs a version before `version`. An unknown version counts as older."""
    return _numbers(version_of(record) or "") < _numbers(version)


@lru_cache(maxsize=64)
def _numbers(version: str) -> tuple[int, ...]:
    """Major, minor and patch. A suffix such as `rc1` is ignored."""
    return tuple(map(int, re.findall("[0-9]+", version)[:3]))
