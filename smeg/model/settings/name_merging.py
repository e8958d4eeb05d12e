"""Serialises the setting with a mesh's DNS records, and merges concurrent versions name by name (a remove-wins map).

A version holds the latest write to each name: a record, or a tombstone. A write stays until an admin who has seen it
overwrites it. Among concurrent writes a tombstone wins, and otherwise the later one.

The value is compressed JSON. It lists each admin and each target once, and the writes refer to these lists by index.
"""

import zlib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.documents.certificates import MAX_SERIAL, MAX_TIME
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.documents.version_vectors import ChangeId, has_seen
from smeg.model.settings.dns_records import (
    DnsRecord,
    DnsRecords,
    RecordTarget,
    SplitDnsOptions,
    SubnetHost,
    checked_key,
)
from smeg.model.settings.merged_state import ChangeVersion
from smeg.util.dns_labels import label
from smeg.util.replacing import replace
from smeg.util.untrusted_json import parse_json

SETTING = "names"
MAX_REMOVED = 256
"""Tombstones that a version keeps, so that they win against the changes of a partitioned admin."""
MAX_UNPACKED = 1024 * 1024
"""In bytes."""
_BRIDGED = b"smeg bridged ip6"
"""These 16 bytes and a bridged address take the place of a member's key. Nobody can generate a key that begins so."""
_Index = Annotated[int, Meta(ge=0)]
OptionsByWrite = Mapping[tuple[str, ChangeId], SplitDnsOptions]
"""The options of split DNS domains, by the key and the change id of their writes."""


class RecordWrite(Struct, frozen=True):
    key: str
    record: DnsRecord | None
    """None for a tombstone."""
    change: ChangeId
    at: int
    """In seconds since 1970."""


class MergedNames(Struct, frozen=True):
    writes: Mapping[str, RecordWrite]
    """The winning write for each key."""
    lost: frozenset[str]
    """The keys for which a different concurrent write has lost."""
    is_complete: bool
    """False if a version could not be read."""
    losing_writes: tuple[RecordWrite, ...] = ()
    """The concurrent writes that have lost, even to an equal record."""


class PackedTarget(Struct, frozen=True, omit_defaults=True):
    member: bytes = b""
    site: str = ""  # For a host in a shared subnet: the name of that subnet's location.
    address: str = ""


class _Row(Struct, array_like=True):
    key: str
    target: _Index | None
    is_forwarded: bool
    admin: _Index
    version: Annotated[int, Meta(ge=0, le=MAX_SERIAL)]
    at: Annotated[int, Meta(ge=0, le=MAX_TIME)]


class _Value(Struct):
    admins: list[bytes]
    targets: list[PackedTarget]
    names: list[_Row]


def records_in(writes: Iterable[RecordWrite]) -> DnsRecords:
    return DnsRecords(each.record for each in writes if each.record is not None)


def merge(concurrent: Sequence[ChangeVersion], options: OptionsByWrite) -> MergedNames:
    versions = []
    for version in concurrent:
        unpacked = unpack(version.setting.value)
        if unpacked is not None:
            versions.append((version.change, unpacked))

    surviving: defaultdict[str, list[RecordWrite]] = defaultdict(list)
    for _, writes in versions:
        for key, write in writes.items():
            # A write is overwritten if the signer of any version had seen it, and that version does not repeat it.
            if not any(has_seen(change.seen, write.change) and other.get(key) != write for change, other in versions):
                surviving[key].append(_with_options(write, options))

    winners = {key: max(writes, key=_rank) for key, writes in surviving.items()}
    losing_writes = tuple(each for key, writes in surviving.items() for each in writes if each != winners[key])
    lost = frozenset(each.key for each in losing_writes if each.record != winners[each.key].record)
    is_complete = len(versions) == len(concurrent)
    return MergedNames(winners, lost, is_complete, losing_writes)


def _with_options(write: RecordWrite, all_options: OptionsByWrite) -> RecordWrite:
    record = write.record
    options = all_options.get((write.key, write.change))
    if record is None or not record.is_forwarded or options is None:
        return write
    return replace(write, record=replace(record, forwarding=options))


def _rank(write: RecordWrite) -> tuple[bool, int, ChangeId]:
    return write.record is None, write.at, write.change


def pack(writes: Mapping[str, RecordWrite]) -> bytes:
    """Serialise the writes, with at most the `MAX_REMOVED` newest tombstones."""
    tombstones = sorted((each for each in writes.values() if each.record is None), key=_rank)[-MAX_REMOVED:]
    live = [each for each in writes.values() if each.record is not None]

    admins: dict[bytes, int] = {}
    targets: dict[PackedTarget, int] = {}
    rows = []
    for each in (*live, *tombstones):
        admin, version = each.change
        admin_index = admins.setdefault(admin, len(admins))
        target_index = None
        is_forwarded = False
        if each.record is not None:
            target_index = targets.setdefault(packed_target(each.record.target), len(targets))
            is_forwarded = each.record.is_forwarded
        rows.append(_Row(each.key, target_index, is_forwarded, admin_index, version, each.at))
    return zlib.compress(msgspec.json.encode(_Value(list(admins), list(targets), rows)))


@lru_cache(maxsize=16)
def unpack(value: bytes) -> Mapping[str, RecordWrite] | None:
    """The inverse of `pack`. None if the value is malformed, or exceeds `MAX_UNPACKED`."""
    try:
        content = msgspec.convert(parse_json(zlib.decompressobj().decompress(value, MAX_UNPACKED)), _Value)
        targets = [read_target(each) for each in content.targets]
        writes = {}
        for row in content.names:
            record = None if row.target is None else DnsRecord(row.key, targets[row.target], row.is_forwarded)
            change = content.admins[row.admin], row.version
            writes[checked_key(row.key)] = RecordWrite(row.key, record, change, row.at)
    except zlib.error, msgspec.ValidationError, ValueError, IndexError:
        return None
    return writes


def packed_target(target: RecordTarget) -> PackedTarget:
    if isinstance(target, IPv6Address):
        return PackedTarget(_BRIDGED + target.packed)
    if isinstance(target, SubnetHost):
        return PackedTarget(site=target.site, address=str(target.address))
    return PackedTarget(target)


def read_target(target: PackedTarget) -> RecordTarget:
    """Raises `ValueError`."""
    if target.member.startswith(_BRIDGED):
        return IPv6Address(target.member.removeprefix(_BRIDGED))
    if len(target.member) == KEY_BYTES:
        return NodeKey(target.member)
    return SubnetHost(label(target.site), IPv4Address(target.address))
