"""Packs and merges tallies: signed counts of how often ephemeral invitations were used before some time.

An ephemeral invitation (`smeg-cli invite --ephemeral`) admits short-lived members, such as CI jobs. Uses are normally
counted from *credentials*, the certificates that admitted the nodes. Those of ephemeral members can be
garbage-collected only once a tally has counted them (`smeg/crdt/garbage_collection.py`).

A tally is like a grow-only counter per invitation, with one count per *sponsor*: the permanent peer that admitted a
node, directly or through ephemeral peers. So the number of counts stays small when ephemeral nodes admit each other,
and the counts still add up after a partition. Two counts for one sponsor merge by taking the maximum.
"""

import struct
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from smeg.documents.keys import NodeKey
from smeg.documents.presence_reports import DAY
from smeg.documents.records import CertifiedNode

MAX_COUNTS = 96
"""Counts in one tally, so that it takes less than half of a node record."""
SPONSOR_GROUPS = 32
"""Sponsors are told apart by their keys modulo this number, so one invitation cannot fill a tally."""
INVITE_PREFIX_BYTES = 6
LAST_DAY = 0xFFFF  # The latest day that fits into a packed count. It also stands for an unknown expiry.
_MAX_USES = 0xFFFFFFFF
_HEADER = struct.Struct(">Q")  # `Tally.before`
_ENTRY = struct.Struct(f">{INVITE_PREFIX_BYTES + 1}sIH")  # `count_key`, `Count.uses`, `Count.last_day`


class Count(NamedTuple):
    uses: int
    last_day: int
    """The day on which the invitation expires, counted from 1970."""


class Tally(NamedTuple):
    before: int
    """The uses before this time are counted. In seconds since 1970."""
    counts: Mapping[bytes, Count]
    """By `count_key`."""

    def pack(self) -> bytes:
        entries = (_ENTRY.pack(key, min(uses, _MAX_USES), day) for key, (uses, day) in sorted(self.counts.items()))
        return _HEADER.pack(self.before) + b"".join(entries)


def read_tally(packed: bytes) -> Tally | None:
    """None if it is empty or malformed. A stored record may have any tally, and members must agree."""
    entries, rest = divmod(len(packed) - _HEADER.size, _ENTRY.size)
    if rest or not 0 <= entries <= MAX_COUNTS:
        return None
    counts = {key: Count(uses, day) for key, uses, day in _ENTRY.iter_unpack(packed[_HEADER.size :])}
    return Tally(_HEADER.unpack_from(packed)[0], counts)


def last_day(deadline: int) -> int:
    """Convert an invitation's deadline, in seconds since 1970, to `Count.last_day`."""
    return min(deadline // DAY, LAST_DAY)


def count_key(certified: CertifiedNode) -> bytes:
    """The key of a node's count: the prefix of its invitation's hash, and the group of its sponsor."""
    invite = (certified.joined_with or b"")[:INVITE_PREFIX_BYTES]
    sponsor_group = int.from_bytes(certified.sponsor[:1]) % SPONSOR_GROUPS
    return invite + bytes([sponsor_group])


def uses_by_count_key(
    credentials: Iterable[CertifiedNode], tallies: Collection[Tally], before: float = float("inf")
) -> dict[bytes, int]:
    """Count the admissions before the time `before`, by `count_key`."""
    times = _admission_times(credentials)

    def admissions_since(start: float, key: bytes) -> int:
        return sum(at >= start for at in times.get(key, ()))

    # The credentials give a lower bound of the total, and so does each tally with the admissions after it.
    totals = {key: len(times[key]) for key in times}
    for tally in tallies:
        for key, count in tally.counts.items():
            totals[key] = max(totals.get(key, 0), count.uses + admissions_since(tally.before, key))
    uses = {key: total - admissions_since(before, key) for key, total in totals.items()}
    return {key: count for key, count in uses.items() if count}


def _admission_times(credentials: Iterable[CertifiedNode]) -> dict[bytes, list[int]]:
    """The times of the admissions, by `count_key`. Only a node's first admission with an invitation counts."""
    first_admissions: dict[tuple[bytes, NodeKey], CertifiedNode] = {}
    for certified in sorted(credentials, key=lambda each: (each.admitted_at, each.credential)):
        if certified.joined_with is not None:
            first_admissions.setdefault((certified.joined_with, certified.node), certified)
    times: defaultdict[bytes, list[int]] = defaultdict(list)
    for certified in first_admissions.values():
        times[count_key(certified)].append(certified.admitted_at)
    return times


def build_tally(
    before: int, credentials: Iterable[CertifiedNode], earlier: Collection[Tally], deadlines: Mapping[bytes, int]
) -> Tally:
    """Count the uses before a time. `deadlines` has those of the invitations that are still stored, by `count_key`."""
    earlier_days: dict[bytes, int] = {}
    for tally in earlier:
        for key, count in tally.counts.items():
            earlier_days[key] = min(count.last_day, earlier_days.get(key, LAST_DAY))
    last_days = earlier_days | {key: last_day(deadline) for key, deadline in deadlines.items()}

    uses = uses_by_count_key(credentials, earlier, before)
    counts = {key: Count(number, last_days.get(key, LAST_DAY)) for key, number in uses.items()}

    # If not all counts fit, prefer those of valid invitations whose credentials may have been dropped already.
    irreplaceable = {key for key in counts if key in earlier_days and counts[key].last_day >= before // DAY}
    ranked = sorted(counts, key=lambda key: (key in irreplaceable, counts[key].last_day, key))
    return Tally(before, {key: counts[key] for key in ranked[-MAX_COUNTS:]})


def uses_by_invite(credentials: Iterable[CertifiedNode], tallies: Collection[Tally]) -> Counter[bytes]:
    """Count the uses of each invitation, by the first `INVITE_PREFIX_BYTES` of its hash."""
    uses: Counter[bytes] = Counter()
    for key, count in uses_by_count_key(credentials, tallies).items():
        uses[key[:INVITE_PREFIX_BYTES]] += count
    return uses
