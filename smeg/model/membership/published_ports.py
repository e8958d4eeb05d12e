"""Encodes the annex in which a member says that it uses userspace networking, and which TCP ports it publishes.

The body is a version byte, and two bytes for each port. It serves only diagnostics.
"""

from collections.abc import Iterable

from smeg.documents.annex_readers import reads_bytes
from smeg.documents.keys import NodeKey
from smeg.model.membership.annex_table import Annexes

LABEL = "published"
_VERSION = b"\1"


def body(ports: Iterable[int] | None) -> bytes:
    """`ports` is None for a member with a kernel interface."""
    if ports is None:
        return b""
    return _VERSION + b"".join(port.to_bytes(2) for port in sorted(ports))


def published_ports(annexes: Annexes, member: NodeKey) -> list[int] | None:
    """None for a member with a kernel interface, or with a record that does not say."""
    annex = annexes.get(member, {}).get(LABEL)
    return None if annex is None else _read(annex.body)


@reads_bytes(LABEL, otherwise=None)
def _read(body: bytes) -> list[int]:
    if not body.startswith(_VERSION):
        raise ValueError("the version is unknown")
    return [int.from_bytes(body[at : at + 2]) for at in range(1, len(body) - 1, 2)]
