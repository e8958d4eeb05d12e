"""Serialises the causal context of a setting's version (`lineage` in the JSON): its version vector and its origin.

A version is either a *change* made by an admin, or a *copy* of the winning change. A daemon signs a copy to end a
trial, to record a verdict on clocks, and whenever the winner does not have the highest version number.
`smeg.model.settings.merged_state` uses the context to pick the winner.
"""

from collections.abc import Mapping
from operator import itemgetter
from typing import Any

from msgspec import Struct, field

from smeg.documents.certificates import MAX_SERIAL, MAX_TIME
from smeg.documents.records import PREFIX_BYTES
from smeg.documents.signing import Fields, Kind, encode
from smeg.errors import RemoteError

MAX_ENTRIES_PER_LIST = 64
ChangeId = tuple[bytes, int]
"""The hash of an admin's certificate, and the number of a version that was signed under it."""
VersionVector = Mapping[bytes, int]
"""By the hash of an admin's certificate: the highest version number seen from that admin."""


class SettingChange(Struct, frozen=True):
    by: bytes
    """The hash of the certificate of the admin that signed it."""
    number: int
    at: int
    """When it was signed, in seconds since 1970; 0 if that is not known."""
    seen: VersionVector
    """The changes that this one supersedes."""
    hash: bytes
    """The first 8 bytes of the hash of its first document."""
    is_legacy: bool = False
    """Whether it was signed without a causal context, by 1.2.0. Then `seen` is an estimate."""
    admin: bytes = b""
    """The public key of that admin. Only copies name it."""

    @property
    def id(self) -> ChangeId:
        return self.by, self.number


class CausalContext(Struct, frozen=True):
    seen: VersionVector = field(default_factory=dict)
    is_copy: bool = False
    original: SettingChange | None = None
    """The change that a copy repeats. None if the copy unsets the value, or merges the ACL tags of several changes."""
    last_conflicting_number: int = 0
    """The highest version number that was signed concurrently with another admin's change."""
    in_future: Mapping[ChangeId, bool] = field(default_factory=dict)
    """For each change whose timestamp an admin has checked (`checked` in the JSON): whether it lay in the future."""


def has_seen(seen: VersionVector, change: ChangeId) -> bool:
    by, number = change
    return seen.get(by, 0) >= number


def causal_context_as_json(causal_context: CausalContext) -> dict[str, Any]:
    checks = causal_context.in_future.items()
    checked = [{"by": encode(by), "version": number, "future": future} for (by, number), future in checks]
    content: dict[str, Any] = {
        "seen": _vector_as_json(causal_context.seen),
        "copy": causal_context.is_copy,
        "disputed": causal_context.last_conflicting_number,
        "checked": sorted(checked, key=itemgetter("version"), reverse=True)[:MAX_ENTRIES_PER_LIST],
    }
    if (original := causal_context.original) is not None:
        content["original"] = {
            "by": encode(original.by),
            "version": original.number,
            "at": original.at,
            "seen": _vector_as_json(original.seen),
            "hash": encode(original.hash),
            "old": original.is_legacy,
        }
        if original.admin:
            content["original"]["admin"] = encode(original.admin)
    return content


def _vector_as_json(seen: VersionVector) -> list[dict[str, Any]]:
    entries = [(number, by) for by, number in seen.items()]
    newest = sorted(entries, reverse=True)[:MAX_ENTRIES_PER_LIST]
    return [{"by": encode(by), "version": number} for number, by in newest]


def read_causal_context(content: object, version: int) -> CausalContext | None:
    """Parse the context of the version with this number. None if it is missing or malformed: such a document may be
    stored, and members must agree. A vector may hold only lower numbers, so causality has no cycles."""
    try:
        fields = _fields(content)
        original = None
        if "original" in fields:
            original = _read_original(_fields(fields.unchecked("original")), version)
        return CausalContext(
            seen=_read_vector(fields, version),
            is_copy=fields.flag("copy"),
            original=original,
            last_conflicting_number=fields.integer("disputed", 0, version - 1, default=0),
            in_future={_read_id(each, MAX_SERIAL): each.flag("future") for each in _object_list(fields, "checked")},
        )
    except RemoteError:
        return None


def _read_original(fields: Fields, number_limit: int) -> SettingChange:
    by, number = _read_id(fields, number_limit)
    at = fields.integer("at", 0, MAX_TIME)
    seen = _read_vector(fields, number)
    hash_ = fields.octets("hash", PREFIX_BYTES)
    is_legacy = fields.flag("old")
    return SettingChange(by, number, at, seen, hash_, is_legacy, admin=fields.optional_digest("admin"))


def _read_vector(fields: Fields, number_limit: int) -> VersionVector:
    return dict(_read_id(each, number_limit) for each in _object_list(fields, "seen"))


def _read_id(fields: Fields, number_limit: int) -> ChangeId:
    return fields.digest("by"), fields.integer("version", 0, number_limit - 1)


def _object_list(fields: Fields, name: str) -> list[Fields]:
    items = fields.unchecked(name) if name in fields else []
    if not isinstance(items, list) or len(items) > MAX_ENTRIES_PER_LIST:
        raise RemoteError("malformed", f"{name!r} in a lineage is no short list")
    return [_fields(item) for item in items]


def _fields(content: object) -> Fields:
    """Wrap a nested JSON object. The kind, that of all admin documents, only appears in error messages."""
    if not isinstance(content, dict):
        raise RemoteError("malformed", "a part of a lineage is no object")
    return Fields(Kind.REMOVE, content)
