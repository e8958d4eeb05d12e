"""Packs presence reports: once a month each member writes the date, and the members it sees, into its node record.

With them, a mesh without an admin knows which members still exist (`smeg.crdt.presence`).
"""

import struct

from msgspec import Struct, field

from smeg.documents.keys import from_base64_or_empty

DAY = 24 * 3600
MAX_ONLINE_ENTRIES = 4
"""The most online members in a report."""
MAX_REPORT_ENTRIES = 12
"""The most members in a report, including offline ones."""
KEY_PREFIX_BYTES = 8
MAX_DAY = 2**16 - 1
"""A day in the year 2149. Only a wrong clock shows a later one."""
_HEADER = struct.Struct(">HH")
_ENTRY = struct.Struct(f">{KEY_PREFIX_BYTES}sH")
MAX_PACKED = _HEADER.size + MAX_REPORT_ENTRIES * _ENTRY.size


class PresenceReport(Struct, frozen=True):
    day: int
    """The day on which the node wrote this, in days since 1970."""
    since: int
    """The day since which the node has been up, apart from short interruptions."""
    seen: dict[bytes, int] = field(default_factory=dict)
    """By key prefix: the day on which the node last saw a member. It covers the node's successors in key order, until
    `MAX_ONLINE_ENTRIES` of them are up. If the mesh has fewer, the node lists itself last. May be empty."""

    def packed(self) -> bytes:
        seen = (_ENTRY.pack(prefix, min(day, MAX_DAY)) for prefix, day in self.seen.items())
        return _HEADER.pack(min(self.day, MAX_DAY), min(self.since, MAX_DAY)) + b"".join(seen)


def read_presence_report(packed: bytes) -> PresenceReport | None:
    """Unpack a report. None if it is empty or malformed."""
    has_partial_entry = (len(packed) - _HEADER.size) % _ENTRY.size != 0
    if has_partial_entry or not _HEADER.size <= len(packed) <= MAX_PACKED:
        return None
    day, since = _HEADER.unpack_from(packed)
    return PresenceReport(day, since, dict(_ENTRY.iter_unpack(packed[_HEADER.size :])))


def presence_report_in(value: object) -> bytes:
    """The report in a field of a record, still packed. A malformed field is ignored, but the record is still accepted:
    it may be stored already, and all replicas must converge."""
    packed = from_base64_or_empty(value)
    return packed if read_presence_report(packed) is not None else b""
