"""Packs a peer's reports of its devices' handshakes into an annex.

The reports also decide failover. A device may have a primary and a spare peer. The one with the higher failover
`epoch` serves it, and the primary if both are equal. When the device connects to the one that does not serve it, that
peer takes over by raising its epoch above the other's. No clocks are compared, and the other peer need not be alive.

The annex `LABEL` has the devices that are in the peer's device list (`listed`). The others are spread over `_SHARDS`.
"""

import struct
from collections.abc import Container, Mapping

from msgspec import Struct

from smeg.documents.annex_readers import reads_bytes
from smeg.documents.keys import NodeKey
from smeg.model.membership.annex_table import Annexes

LABEL = "devices-seen"
_SHARDS = tuple(f"{LABEL}/{number}" for number in range(16))
LABELS = (LABEL, *_SHARDS)
_MAX_ENTRIES = 256
"""Reports in one annex."""
MAX_EPOCH = 2**32 - 1
_PREFIX_BYTES = 12
_ENTRY = struct.Struct(f">{_PREFIX_BYTES}sII?")
"""A device's key, which `pack` truncates to its prefix, and the fields of its `HandshakeReport`."""


class HandshakeReport(Struct, frozen=True):
    epoch: int = 0
    at: int = 0
    """The Unix time of the last handshake; 0 if there was none. While `connected`, it may be that of an earlier one."""
    connected: bool = False


NO_HANDSHAKE = HandshakeReport()


def body(reports: Mapping[bytes, HandshakeReport]) -> bytes:
    """The body of the annex, from the reports by the devices' WireGuard keys."""
    seen = sorted((key, each) for key, each in reports.items() if each != NO_HANDSHAKE)
    return b"".join(_ENTRY.pack(key, each.epoch, each.at % 2**32, each.connected) for key, each in seen)


def bodies(reports: Mapping[bytes, HandshakeReport], listed: Container[bytes]) -> dict[str, bytes]:
    """The bodies for all `LABELS`. Only keys that were made to collide can fill a shard; then the first ones stay."""
    parts: dict[str, dict[bytes, HandshakeReport]] = {label: {} for label in LABELS}
    for key, report in reports.items():
        fits_main_annex = key in listed and len(parts[LABEL]) < _MAX_ENTRIES
        part = parts[LABEL if fits_main_annex else _shard_of(key)]
        if report != NO_HANDSHAKE and len(part) < _MAX_ENTRIES:
            part[key] = report
    return {label: body(part) for label, part in parts.items()}


def published_report(annexes: Annexes, peer: NodeKey, wireguard: bytes) -> HandshakeReport:
    of_peer = annexes.get(peer, {})
    for label in (LABEL, _shard_of(wireguard)):
        if label not in of_peer:
            continue
        report = _read(of_peer[label].body).get(wireguard[:_PREFIX_BYTES])
        if report:
            return report
    return NO_HANDSHAKE


def _shard_of(wireguard: bytes) -> str:
    return _SHARDS[wireguard[0] % len(_SHARDS)]


@reads_bytes(LABEL, otherwise={}, cached=1024)
def _read(packed: bytes) -> Mapping[bytes, HandshakeReport]:
    if len(packed) % _ENTRY.size:
        raise ValueError("the last report is cut short")
    return {prefix: HandshakeReport(*fields) for prefix, *fields in _ENTRY.iter_unpack(packed)}
