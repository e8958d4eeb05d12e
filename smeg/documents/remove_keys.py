"""Derives the keys under which the replicated map of evictions stores the other admin documents (`removes.py`).

That map is keyed by node, in the database and on the wire. So each derived key is the Ed25519 key of a node that does
not exist. Anybody can compute its secret key, but a node that uses one counts as evicted.

A `…_key` function returns a document's key in the map, and takes the signing admin's public key as `by`. A `…_subject`
function returns the key that a document names in place of an evicted node, from which `per_admin_key` derives its key.
"""

from collections.abc import Iterable
from functools import lru_cache
from hashlib import blake2b

from smeg.documents.keys import NodeKey, Secret, node_key

HISTORY_LISTS = 16
"""The signed lists of audit log entry ids that an admin keeps. Each has at most `MAX_LIST_ENTRIES` entries."""


def per_admin_key(subject: NodeKey, invite: bytes, by: bytes) -> NodeKey:
    """A storage key that no other admin can write to. `invite` is the hash of a revoked invitation, or empty."""
    return _derive_key("smeg-evict", subject + by + invite)


def invite_revocation_subject(invite: bytes) -> NodeKey:
    return _derive_key("smeg-cancel", invite)


def forgotten_records_subject(records: Iterable[bytes]) -> NodeKey:
    """The subject for a list of offline nodes to remove. It depends on the list, so that no other list replaces it."""
    return _derive_key("smeg-forget", b"".join(sorted(records)))


def expired_tokens_subject(by: bytes, period: int) -> NodeKey:
    """The subject for the join tokens that expired in one 90-day `period`. `by` hashes their issuer's certificate."""
    return _derive_key("smeg-expired", by + period.to_bytes(8))


def setting_subject(setting: str, version: int, part: int) -> NodeKey:
    """The subject for a part of a setting. Versions alternate between two subjects, to preserve the previous one."""
    return _derive_key("smeg-setting", bytes([version % 2, part]) + setting.encode())


def confirmation_key(by: bytes, part: int) -> NodeKey:
    """The storage key of list number `part` of the members that an admin has confirmed. They stay members even if
    more nodes join with their invitation than it allows."""
    return _derive_key("smeg-confirm", by + bytes([part]))


def history_list_key(by: bytes, part: int) -> NodeKey:
    """The storage key of list number `part`, from 1 to `HISTORY_LISTS`, of an admin's audit log entries."""
    return _derive_key("smeg-history", by + bytes([part]))


@lru_cache(maxsize=64)
def history_list_keys(by: bytes) -> frozenset[NodeKey]:
    return frozenset(history_list_key(by, part) for part in range(1, HISTORY_LISTS + 1))


def admin_change_key(admin: bytes, by: bytes, appoints: bool, part: int | None = None) -> NodeKey:
    """The storage key for appointing or removing `admin`. `part` is None unless that takes several documents."""
    inputs = admin + by + bytes([appoints])
    if part is not None:
        inputs += bytes([part])
    return _derive_key("smeg-ruling", inputs)


def _derive_key(purpose: str, inputs: bytes) -> NodeKey:
    return node_key(Secret(blake2b(inputs, digest_size=32, person=purpose.encode()).digest()))
