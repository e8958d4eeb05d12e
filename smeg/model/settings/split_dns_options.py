"""Serialises the options of split DNS domains as compressed JSON, and merges them.

The options are a port, a second server and a *site* (the named location of a shared subnet). They have their own
mesh-wide setting, because the stored format of the DNS records (`name_merging.py`) has no place for them.
An entry is keyed by the domain and by the *write*, the (admin, version) that last set the domain's record. So
it lapses when any admin sets that record again. Entries are immutable, so concurrent versions merge by set union.
"""

import zlib
from collections.abc import Sequence
from functools import lru_cache
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from smeg.documents.version_vectors import has_seen
from smeg.model.settings import name_merging
from smeg.model.settings.dns_records import DNS_PORT, MAX_PORT, DnsServer, SplitDnsOptions, checked_key
from smeg.model.settings.merged_state import ChangeVersion, MergedState
from smeg.model.settings.name_merging import MergedNames, OptionsByWrite, PackedTarget, packed_target, read_target
from smeg.model.settings.setting_versions import vector_of
from smeg.util.dns_labels import label
from smeg.util.replacing import replace
from smeg.util.untrusted_json import parse_json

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
    seen = vector_of(records.versions)
    in_force = {(key, each.change) for key, each in merged.writes.items()}
    entries = _union(options)
    lapsed = {(key, write) for key, write in entries if has_seen(seen, write)} - in_force
    return {entry_key: each for entry_key, each in entries.items() if entry_key not in lapsed}


def _union(concurrent: Sequence[ChangeVersion]) -> OptionsByWrite:
    readable = filter(None, (unpack(version.setting.value) for version in concurrent))
    return dict(entry for entries in readable for entry in entries.items())


def pack(options: OptionsByWrite) -> bytes:
    entries = []
    for (key, (admin, version)), each in options.items():
        entry = _Entry(key, admin, version, each.port, each.site)
        if each.second is not None:
            entry.second = packed_target(each.second.host)
            entry.second_port = each.second.port
        entries.append(entry)
    return zlib.compress(msgspec.json.encode(entries))


@lru_cache(maxsize=16)
def unpack(value: bytes) -> OptionsByWrite | None:
    """The inverse of `pack`. None if the value cannot be read."""
    try:
        text = zlib.decompressobj().decompress(value, name_merging.MAX_UNPACKED)
        entries = msgspec.convert(parse_json(text), list[_Entry])
        return {(checked_key(each.key), (each.admin, each.version)): _options_of(each) for each in entries}
    except zlib.error, ValueError:
        return None


def _options_of(entry: _Entry) -> SplitDnsOptions:
    second = None if entry.second is None else DnsServer(read_target(entry.second), entry.second_port)
    return SplitDnsOptions(port=entry.port, second=second, site=label(entry.site) if entry.site else "")
