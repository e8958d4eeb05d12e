"""Signs and reassembles the versions of mesh-wide settings, such as the access rules (ACL).

A long value is split into several documents, which are valid only together. While the parts of a new version arrive,
the previous version stays complete. An empty value means unset. `smeg.model.settings.merged_state` picks the winner.
Like every admin document, each part has the wire format of an eviction (`Kind.REMOVE`).
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field

from smeg.documents.admin_documents import per_admin_fields
from smeg.documents.keys import Secret
from smeg.documents.records import MAX_PARTS
from smeg.documents.remove_keys import setting_subject
from smeg.documents.removes import AdminDocument, SettingPart
from smeg.documents.signing import Document, Kind, encode, seal
from smeg.documents.token_summary import TokenSummary, token_fields
from smeg.documents.version_vectors import CausalContext, causal_context_as_json

PART_BYTES = 5400
"""Bytes of a value that fit into one document."""
MAX_VALUE_BYTES = PART_BYTES * MAX_PARTS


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
    """The hash of its first document. Of two versions with one number, that with the greater hash is higher."""
    causal_context: CausalContext | None = field(default=None, compare=False)
    """The version vectors. None if signed by 1.2.0."""
    key: bytes = b""
    """The key of its first document in the replica."""
    original_at: int = 0
    """Like `at`, unless a daemon has only re-signed an earlier change. Then it is the time of that change."""


def seal_setting(
    mesh: str,
    name: str,
    version: int,
    value: bytes,
    by: Document,
    seed: Secret,
    at: int,
    causal_context: CausalContext | None = None,
    token: TokenSummary | None = None,
) -> list[Document]:
    """Sign a version of a setting. The value has at most `MAX_VALUE_BYTES` bytes. Without a `causal_context`, readers
    estimate its version vector. A setting that describes a join `token`, such as the ACL tags that the token assigns,
    is garbage-collected along with that token."""
    chunks = [value[start : start + PART_BYTES] for start in range(0, len(value), PART_BYTES)]
    if not chunks:
        chunks = [b""]  # Unsetting a value takes a document too.

    documents = []
    for part, chunk in enumerate(chunks):
        fields = {"setting": name, "value": encode(chunk), "part": part, "parts": len(chunks), "at": at}
        fields |= per_admin_fields(setting_subject(name, version, part), by, seed, serial=version, at=at, listed=())
        if causal_context is not None:
            fields["lineage"] = causal_context_as_json(causal_context)
        documents.append(seal(Kind.REMOVE, mesh, fields | token_fields(token), seed))
    return documents


def complete_versions(documents: Iterable[AdminDocument]) -> dict[str, list[Setting]]:
    """Reassemble the versions of each setting whose parts have all arrived, the highest number first."""
    # The parts of one version agree in the name, the version number, the signer, the time and the number of parts.
    grouped: defaultdict[Hashable, list[SettingPart]] = defaultdict(list)
    for part in documents:
        if isinstance(part, SettingPart):
            grouped[part.setting, part.serial, part.by, part.at, part.parts].append(part)
    by_name: defaultdict[str, list[Setting]] = defaultdict(list)
    for parts in grouped.values():
        is_complete = len(parts) == parts[0].parts
        if is_complete:
            in_order = sorted(parts, key=lambda part: part.part)
            by_name[parts[0].setting].append(_assemble(in_order))
    for settings in by_name.values():
        settings.sort(key=lambda setting: (setting.version, setting.tie_break), reverse=True)
    return dict(by_name)


def _assemble(parts: list[SettingPart]) -> Setting:
    first = parts[0]
    return Setting(
        name=first.setting,
        version=first.serial,
        value=b"".join(part.value for part in parts),
        by=first.by,
        at=first.at,
        tie_break=first.hash,
        causal_context=first.causal_context,
        key=first.node,
        original_at=first.original_at,
    )


def highest_versions(documents: Iterable[AdminDocument]) -> dict[str, Setting]:
    """The highest version of each setting. After concurrent changes, that need not be the one in force."""
    return {name: settings[0] for name, settings in complete_versions(documents).items()}
