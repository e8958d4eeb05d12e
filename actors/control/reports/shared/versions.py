"""Reads and compares the version of smegmesh that a member runs, from the member's signed record."""

from smeg.documents.records import Record
from smeg.util.program_versions import is_older_version
from smeg.wire.versions import PROGRAM_VERSIONS, VERSION


def version_of(record: Record) -> str | None:
    """The member's version. For an old record without one, it is inferred from the protocol number, or else None."""
    return record.version or PROGRAM_VERSIONS.get(record.protocol)


def is_older_than_own(record: Record) -> bool:
    return record.protocol < VERSION or is_older_version(record.version)
