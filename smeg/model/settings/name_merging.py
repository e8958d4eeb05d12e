"""Serialises the setting with a mesh's DNS records, and merges concurrent versions name by name (a remove-wins map).

A version holds a *decision* for each name: its target, or a tombstone. A decision stays until an admin who has seen it
overwrites it. Among concurrent decisions a tombstone wins, and otherwise the later one.

The value is compressed JSON. It lists each admin and each target once, and the decisions refer to these lists by index.
"""

from __future__ import annotations

import zlib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from ipaddress import IPv4Address
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.dns_labels import label
from smeg.documents.certificates import MAX_SERIAL, MAX_TIME
from smeg.documents.keys import NodeKey
from smeg.documents.version_vectors import ChangeId, has_seen
from smeg.model.settings.dns_records import DnsRecord, DnsRecords, SplitDnsOptions, SubnetHost, checked_key
from smeg.model.settings.merged_state import ChangeVersion
from smeg.replacing import replace
from smeg.untrusted_json import parse_json

SETTING = "names"
MAX_REMOVED = 256
"""Tombstones that a version keeps, so that they win against the changes of a partitioned admin."""
MAX_UNPACKED = 1024 * 1024
"""In bytes."""
_KEY_BYTES = 32
_Index = Annotated[int, Meta(ge=0)]
OptionsByWrite = Mapping[tuple[str, ChangeId], SplitDnsOptions]
"""The options of split DNS domains, by the key and the change id of their decisions."""


class RecordWrite(Struct, frozen=True):
    key: str
    name: DnsRecord | None
    """None if the name was removed."""
    change: ChangeId
    at: int
    """In seconds since 1970."""


class MergedNames(Struct, frozen=True):
    writes: Mapping[str, RecordWrite]
    """The winning decision for each key."""
    lost: frozenset[str]
    """The keys for which a different concurrent decision has lost."""
    is_complete: bool
    """False if a version could not be read."""


class PackedTarget(Struct, frozen=True, omit_defaults=True):
    member: bytes = b""
    site: str = ""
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
    return DnsRecords(each.name for each in writes if each.name is not None)


def merge(concurrent: Sequence[ChangeVersion], forwardings: OptionsByWrite) -> MergedNames:
    versions = [(each.change, read) for each in concurrent if (read := unpack(each.setting.value)) is not None]
    surviving: defaultdict[str, list[RecordWrite]] = defaultdict(list)
    for _, writes in versions:
        for key, each in writes.items():
            if all(theirs.get(key) == each or not has_seen(change.seen, each.change) for change, theirs in versions):
                surviving[key].append(_with_forwarding(each, forwardings))
    winners = {key: max(found, key=_rank) for key, found in surviving.items()}
    lost = frozenset(key for key, found in surviving.items() if any(each.name != winners[key].name for each in found))
    return MergedNames(winners, lost, is_complete=len(versions) == len(concurrent))


def _with_forwarding(decision: RecordWrite, forwardings: OptionsByWrite) -> RecordWrite:
    name, forwarding = decision.name, forwardings.get((decision.key, decision.change))
    if name is None or not name.is_forwarded or forwarding is None:
        return decision
    return replace(decision, name=replace(name, forwarding=forwarding))


def _rank(decision: RecordWrite) -> tuple[bool, int, ChangeId]:
    return decision.name is None, decision.at, decision.change


def pack(writes: Mapping[str, RecordWrite]) -> bytes:
    """The value of a version. It leaves out the oldest removals."""
    removals = sorted((each for each in writes.values() if each.name is None), key=_rank)[-MAX_REMOVED:]
    admins: dict[bytes, int] = {}
    targets: dict[PackedTarget, int] = {}
    rows = []
    for each in (*(each for each in writes.values() if each.name is not None), *removals):
        (admin, version), name = each.change, each.name
        target = None if name is None else targets.setdefault(packed_target(name.target), len(targets))
        is_forwarded = name is not None and name.is_forwarded
        rows.append(_Row(each.key, target, is_forwarded, admins.setdefault(admin, len(admins)), version, each.at))
    return zlib.compress(msgspec.json.encode(_Value(list(admins), list(targets), rows)))


@lru_cache(maxsize=16)
def unpack(value: bytes) -> Mapping[str, RecordWrite] | None:
    """The decisions in a version, by key. None if the version cannot be read."""
    try:
        content = msgspec.convert(parse_json(zlib.decompressobj().decompress(value, MAX_UNPACKED)), _Value)
        targets = [read_target(each) for each in content.targets]
        return {
            checked_key(row.key): RecordWrite(
                row.key,
                None if row.target is None else DnsRecord(row.key, targets[row.target], row.is_forwarded),
                (content.admins[row.admin], row.version),
                row.at,
            )
            for row in content.names
        }
    except (zlib.error, ValueError, IndexError):
        return None


def packed_target(target: NodeKey | SubnetHost) -> PackedTarget:
    if isinstance(target, SubnetHost):
        return PackedTarget(site=target.site, address=str(target.address))
    return PackedTarget(target)


def read_target(target: PackedTarget) -> NodeKey | SubnetHost:
    """Raises `ValueError`."""
    if len(target.member) == _KEY_BYTES:
        return NodeKey(target.member)
    return SubnetHost(label(target.site), IPv4Address(target.address))
