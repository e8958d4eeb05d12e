"""Serialises the options of split DNS domains (port, second server, site) as compressed JSON, and merges them.

The options have their own mesh-wide setting, apart from the DNS records (`name_merging.py`), because an admin on
release 1.4 would drop them with every change. That release forwards this setting unread, and keeps the change id of the
latest write to each name. Each entry here refers to such a write, and lapses when any admin writes that name again.
Entries are immutable, so concurrent versions merge by set union.
"""

from __future__ import annotations

import zlib
from collections.abc import Sequence
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.dns_labels import label
from smeg.documents.version_vectors import has_seen
from smeg.model.settings import name_merging
from smeg.model.settings.dns_records import DNS_PORT, MAX_PORT, DnsServer, SplitDnsOptions, checked_key
from smeg.model.settings.merged_state import ChangeVersion, MergedState
from smeg.model.settings.name_merging import MergedNames, OptionsByWrite, PackedTarget, packed_target, read_target
from smeg.model.settings.setting_versions import vector_of
from smeg.replacing import replace
from smeg.untrusted_json import parse_json

SETTING = "forwardings"
_Port = Annotated[int, Meta(ge=1, le=MAX_PORT)]


class _Entry(Struct, omit_defaults=True):
    key: str
    admin: bytes
    version: int
    port: _Port = DNS_PORT
    site: str = ""
    second: PackedTarget | None = None
    second_port: _Port = DNS_PORT


def merge_with_names(records: Sequence[ChangeVersion], options: Sequence[ChangeVersion]) -> MergedNames:
    """Merge the DNS records with their options. The arguments are the concurrent versions of the two settings."""
    merged = name_merging.merge(records, _union(options))
    is_readable = all(unpack(each.setting.value) is not None for each in options)
    return replace(merged, is_complete=merged.is_complete and is_readable)


def still_needed(records: MergedState, merged: MergedNames, options: Sequence[ChangeVersion]) -> OptionsByWrite:
    """The entries to keep in the next version: those whose writes are in force, or have not arrived here yet."""
    seen, in_force = vector_of(records.versions), {(key, each.change) for key, each in merged.writes.items()}
    entries = _union(options).items()
    return {id_: each for id_, each in entries if id_ in in_force or not has_seen(seen, id_[1])}


def _union(concurrent: Sequence[ChangeVersion]) -> OptionsByWrite:
    return dict(entry for version in concurrent for entry in (unpack(version.setting.value) or {}).items())


def pack(options: OptionsByWrite) -> bytes:
    entries = []
    for (key, (admin, version)), each in options.items():
        entry = _Entry(key, admin, version, each.port, each.site)
        if each.second is not None:
            entry.second, entry.second_port = packed_target(each.second.host), each.second.port
        entries.append(entry)
    return zlib.compress(msgspec.json.encode(entries))


@lru_cache(maxsize=16)
def unpack(value: bytes) -> OptionsByWrite | None:
    """The inverse of `pack`. None if the value is malformed."""
    try:
        text = zlib.decompressobj().decompress(value, name_merging.MAX_UNPACKED)
        return {
            (checked_key(each.key), (each.admin, each.version)): SplitDnsOptions(
                each.port,
                None if each.second is None else DnsServer(read_target(each.second), each.second_port),
                each.site and label(each.site),
            )
            for each in msgspec.convert(parse_json(text), list[_Entry])
        }
    except (zlib.error, ValueError):
        return None
