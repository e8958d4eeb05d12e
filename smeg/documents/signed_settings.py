"""Settings that admins sign for the whole mesh, such as its rules. Of each setting, the newest version counts.

A long setting has several parts, which count only together. While the parts of a new version arrive, the version before
is still complete. An empty value stands for no setting.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from smeg.documents.keys import Secret, node_key
from smeg.documents.records import MAX_PARTS
from smeg.documents.removes import AdminDocument, SettingPart, admin_fields, lasting_key, setting_key
from smeg.documents.signing import Document, Kind, encode, seal

PART = 5400
"""bytes of a value that fit into one document."""
LONGEST = PART * MAX_PARTS
"""bytes of a value."""


@dataclass(frozen=True, slots=True)
class Setting:
    """One version of a setting."""

    name: str
    version: int
    value: bytes = field(repr=False)
    by: bytes
    """Hash of the certificate of the admin that signed it."""
    at: int
    """When it was signed, in seconds since 1970."""
    tie_break: bytes
    """Of two settings with the same version, the one with the greater `tie_break` counts."""


def seal_setting(
    mesh: str, name: str, version: int, value: bytes, by: Document, seed: Secret, at: int
) -> list[Document]:
    """Sign a version of a setting. The value has at most `LONGEST` bytes."""
    chunks = [value[start : start + PART] for start in range(0, max(1, len(value)), PART)]
    documents = []
    for part, chunk in enumerate(chunks):
        subject = setting_key(name, version, part)
        fields = {"setting": name, "value": encode(chunk), "part": part, "parts": len(chunks), "at": at}
        fields |= {"evicted": encode(subject), **admin_fields(lasting_key(subject, b"", node_key(seed)), version, by)}
        documents.append(seal(Kind.REMOVE, mesh, fields, seed))
    return documents


def versions(documents: Iterable[AdminDocument]) -> dict[str, list[Setting]]:
    """The versions of each setting that are complete, the newest first."""
    signed: defaultdict[tuple[str, int, bytes, int, int], list[SettingPart]] = defaultdict(list)
    for part in documents:
        if isinstance(part, SettingPart):
            signed[part.setting, part.serial, part.by, part.at, part.parts].append(part)
    by_name: defaultdict[str, list[Setting]] = defaultdict(list)
    for (name, version, by, at, count), parts in signed.items():
        if len(parts) == count:
            parts.sort(key=lambda part: part.part)
            value = b"".join(part.value for part in parts)
            by_name[name].append(Setting(name, version, value, by, at, parts[0].hash))
    for settings in by_name.values():
        settings.sort(key=lambda setting: (setting.version, setting.tie_break), reverse=True)
    return dict(by_name)


def newest(documents: Iterable[AdminDocument]) -> dict[str, Setting]:
    """The version of each setting that counts."""
    return {name: settings[0] for name, settings in versions(documents).items()}
