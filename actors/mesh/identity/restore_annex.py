"""Encodes the annex in which a node publishes when its state was last restored from a backup.

If two machines have copies of one state, the one that was restored later wins, and the other one stops.
"""

from smeg.documents.annex_readers import reads_bytes

LABEL = "restored"


def body(at: int) -> bytes:
    """`at` is in Unix seconds, or 0 if the state was never restored."""
    return str(at).encode() if at else b""


@reads_bytes(LABEL, otherwise=0)
def restored_at(raw: bytes) -> int:
    """The inverse of `body`. 0 if it cannot be read."""
    return int(raw) if raw.isdigit() and len(raw) < 16 else 0
