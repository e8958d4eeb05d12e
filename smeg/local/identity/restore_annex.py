"""The annex in which a node says when its state was last restored from a backup.

Of two machines with copies of one state, the one that was restored later is the node. The other one ends its
membership.
"""

from __future__ import annotations

from smeg.documents.annex_readers import reads_bytes

LABEL = "restored"


def body(at: int) -> bytes:
    """The body of the annex. `at` is in seconds since 1970, or 0 if the state was never restored."""
    return str(at).encode() if at else b""


@reads_bytes(LABEL, otherwise=0)
def restored_at(raw: bytes) -> int:
    """The inverse of `body`. 0 if it cannot be read."""
    return int(raw) if raw.isdigit() and len(raw) < 16 else 0
