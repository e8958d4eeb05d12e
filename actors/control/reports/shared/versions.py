"""Reads and compares the version of smegmesh that a member runs, from the member's signed record."""

from __future__ import annotations

import re
from functools import lru_cache

from smeg import __version__
from smeg.documents.records import Record
from smeg.wire.versions import PROGRAM_VERSIONS, VERSION


def version_of(record: Record) -> str | None:
    """The member's version. For an old record without one, it is inferred from the protocol number, or else None."""
    return record.version or PROGRAM_VERSIONS.get(record.protocol)


def is_older_than_own(record: Record) -> bool:
    return record.protocol < VERSION or (bool(record.version) and _parse(record.version) < _parse(__version__))


@lru_cache(maxsize=64)
def _parse(version: str) -> tuple[int, ...]:
    """Major, minor and patch. A suffix such as `rc1` is ignored."""
    return tuple(map(int, re.findall("[0-9]+", version)[:3]))
