"""Merges concurrent versions of one member's tags, tag by tag, as a remove-wins set (CRDT).

A *version* is a signed value. It lists the granted tags (`tags` in the JSON) and tombstones for the revoked ones
(`taken`). An admin's *change* produces a version, and is a *write* of each tag that it grants or revokes. For the tags
that it leaves alone, the version repeats the ids of the `earlier` writes. A write stays until an admin who has seen it
overwrites it. A stored version that 1.2.0 has signed lists only the granted tags, and counts as granting each anew.

`admission_id` (`entrance` in the JSON) ties the tags to one membership. It is the hash of the invitation.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import orjson
from msgspec import Struct

from smeg.documents.keys import base32
from smeg.documents.version_vectors import ChangeId, SettingChange, has_seen
from smeg.model.settings.merged_state import ChangeVersion
from smeg.util.untrusted_json import parse_json

MAX_TOMBSTONES = 64
_INVITATION: ChangeId = (b"", 0)
"""The change id for tags from the invitation. Its number is 0, so `has_seen` is true for every version vector."""
WritesByTag = Mapping[str, frozenset[ChangeId]]
"""By tag: the concurrent changes that last granted or revoked it."""


class MergedTags(Struct, frozen=True):
    """The state of one member's tags: each granted tag and each tombstone, with the writes behind it."""

    granted: WritesByTag
    revoked: WritesByTag
    overruled: frozenset[str] = frozenset()
    """Tags that one admin has granted while another concurrently revoked them."""

    @classmethod
    def of_invitation(cls, tags: Iterable[str]) -> MergedTags:
        return cls(dict.fromkeys(tags, frozenset([_INVITATION])), {})

    @property
    def tags(self) -> frozenset[str]:
        return frozenset(self.granted)

    def next_value(self, tags: frozenset[str], admission_id: bytes | None, **more: object) -> bytes:
        """The value of a version that changes the member's tags to these."""
        tombstones = self._next_tombstones(tags)
        unchanged = {tag: self.granted[tag] for tag in tags & self.tags}
        unchanged |= {tag: self.revoked[tag] for tag in tombstones if tag in self.revoked}

        earlier: dict[str, list[list[str | int]]] = {}
        for tag, writes in sorted(unchanged.items()):
            earlier[tag] = [[admin.hex(), number] for admin, number in sorted(writes)]
        return write_tags(tags, admission_id, taken=tombstones, earlier=earlier, **more)

    def _next_tombstones(self, tags: frozenset[str]) -> list[str]:
        """The `MAX_TOMBSTONES` most recently revoked tags after a change to these `tags`, the oldest first."""
        last_number: dict[str, int] = {}
        for tag in self.revoked.keys() - tags:
            last_number[tag] = max(number for _, number in self.revoked[tag])
        still_revoked = sorted(last_number, key=lambda tag: (last_number[tag], tag))
        newly_revoked = sorted(self.tags - tags)
        return [*still_revoked, *newly_revoked][-MAX_TOMBSTONES:]


def write_tags(tags: Iterable[str], admission_id: bytes | None, **more: object) -> bytes:
    return orjson.dumps({"tags": sorted(tags), "entrance": base32(admission_id or b""), **more})


def read_tags(value: bytes, admission_id: bytes | None) -> frozenset[str] | None:
    """The tags in a setting. None if they are for an earlier membership, or cannot be read."""
    content = _parse_for_admission(value, admission_id)
    return _printable_tags(content["tags"]) if content is not None else None


def signed_tags(value: bytes) -> frozenset[str]:
    """The tags in a setting, whichever membership they are for."""
    with suppress(ValueError):
        match parse_json(value):
            case {"tags": list(tags)}:
                return _printable_tags(tags)
    return frozenset()


def merge(concurrent: Sequence[ChangeVersion], admission_id: bytes | None) -> MergedTags | None:
    """Merge the concurrent versions. None if none of them is about this membership."""
    if all(each.change.is_legacy for each in concurrent):
        # These were signed when only the winner (the first) counted, and all members must derive the same tags.
        concurrent = concurrent[:1]

    versions: list[tuple[SettingChange, MergedTags]] = []
    for version in concurrent:
        content = _parse_for_admission(version.setting.value, admission_id)
        if content is not None:
            versions.append((version.change, _read(version.change, content)))
    if not versions:
        return None
    if len(versions) == 1:
        _, only = versions[0]
        return only

    granted = _surviving_writes([(change, each.granted) for change, each in versions])
    revoked = _surviving_writes([(change, each.revoked) for change, each in versions])
    # A legacy change grants all tags anew, so its grants are no sign of a conflict.
    legacy = {change.id for change, _ in versions if change.is_legacy}
    overruled = frozenset(tag for tag in revoked if granted.get(tag, frozenset()) - legacy)
    still_granted = {tag: ids for tag, ids in granted.items() if tag not in revoked}
    return MergedTags(still_granted, revoked, overruled)


def _surviving_writes(versions: Sequence[tuple[SettingChange, WritesByTag]]) -> WritesByTag:
    """The writes that no version has overwritten: each version either repeats them or has not seen them."""

    def survives(tag: str, write: ChangeId) -> bool:
        for change, its_writes in versions:
            is_repeated = write in its_writes.get(tag, ())
            if not is_repeated and has_seen(change.seen, write):
                return False
        return True

    found: dict[str, frozenset[ChangeId]] = {}
    for _, writes in versions:
        for tag, ids in writes.items():
            if surviving := frozenset(each for each in ids if survives(tag, each)):
                found[tag] = found.get(tag, frozenset()) | surviving
    return found


def _parse_for_admission(value: bytes, admission_id: bytes | None) -> dict[str, Any] | None:
    with suppress(ValueError):
        content = parse_json(value)
        match content:
            case {"tags": list(), "entrance": str(admission)} if admission == base32(admission_id or b""):
                return dict(content)
    return None


def _read(change: SettingChange, content: Mapping[str, Any]) -> MergedTags:
    """The state in one version. A tag without `earlier` writes was written by this version's own change."""
    earlier = content["earlier"] if isinstance(content.get("earlier"), dict) else {}
    tags = _printable_tags(content["tags"])

    def writes(of_tags: Iterable[str]) -> WritesByTag:
        return {tag: _change_ids(earlier.get(tag)) or frozenset([change.id]) for tag in of_tags}

    tombstones = _printable_tags(content.get("taken")) - tags
    return MergedTags(granted=writes(tags), revoked=writes(tombstones))


def _printable_tags(items: object) -> frozenset[str]:
    """The strings in a JSON list, except those with control characters, because tags are shown to users."""
    listed = items if isinstance(items, list) else ()
    return frozenset(each for each in listed if isinstance(each, str) and each.isprintable())


def _change_ids(items: Any) -> frozenset[ChangeId]:
    """Empty if they cannot be read."""
    try:
        return frozenset((bytes.fromhex(by), int(number)) for by, number in items or ())
    except TypeError, ValueError:
        return frozenset()
